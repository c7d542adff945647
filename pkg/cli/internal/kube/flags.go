/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package kube

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"k8s.io/client-go/tools/clientcmd"
)

// ErrNoCluster means that there is no kubeconfig, or that it selects no cluster.
var ErrNoCluster = errors.New("no cluster is configured: set --kubeconfig, $KUBECONFIG or --context, as for kubectl")

// Flags select a cluster and a namespace as kubectl's flags of the same names do. An empty field has kubectl's default.
type Flags struct {
	Kubeconfig string
	Context    string
	Namespace  string
}

// AddTo defines --kubeconfig, --context and -n, --namespace, with a completion that does not contact the cluster.
func (f *Flags) AddTo(command *cobra.Command) {
	flags := command.Flags()
	flags.StringVar(&f.Kubeconfig, "kubeconfig", "", "`path` of the kubeconfig file, as in kubectl")
	flags.StringVar(&f.Context, "context", "", "`name` of the kubeconfig context, as in kubectl")
	flags.StringVarP(&f.Namespace, "namespace", "n", "", "`name` of the Kubernetes namespace, as in kubectl")

	// Registration fails only for a missing flag, or a flag that already has a completion function.
	_ = command.RegisterFlagCompletionFunc("context", f.completeContext)
	_ = command.RegisterFlagCompletionFunc("namespace", cobra.NoFileCompletions)
}

// NewClient reads the kubeconfig. It does not contact the cluster.
func (f *Flags) NewClient() (*Client, error) {
	loader := f.loader()
	config, err := loader.ClientConfig()
	if clientcmd.IsEmptyConfig(err) {
		return nil, ErrNoCluster
	}
	if err != nil {
		return nil, fmt.Errorf("load kubeconfig: %w", err)
	}
	namespace, _, err := loader.Namespace()
	if err != nil {
		return nil, fmt.Errorf("load kubeconfig: %w", err)
	}
	file, err := loader.RawConfig()
	if err != nil {
		return nil, fmt.Errorf("load kubeconfig: %w", err)
	}

	contextName := cmp.Or(f.Context, file.CurrentContext, "in-cluster")
	return NewClient(config, contextName, namespace)
}

func (f *Flags) completeContext(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	file, err := f.loader().RawConfig()
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return slices.Sorted(maps.Keys(file.Contexts)), cobra.ShellCompDirectiveNoFileComp
}

func (f *Flags) loader() clientcmd.ClientConfig {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = f.Kubeconfig
	rules.MigrationRules = nil // They would write to the home directory.

	overrides := &clientcmd.ConfigOverrides{CurrentContext: f.Context}
	overrides.Context.Namespace = f.Namespace
	return clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, overrides)
}
