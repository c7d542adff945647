/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/kube"
	"github.com/sidenote-dev/sidenote/pkg/internal/outputflag"
	"github.com/sidenote-dev/sidenote/pkg/internal/progress"
)

const listLong = `List the models of a namespace or a cluster: whether each is logged and why not, by
which binding, to which sink, with or without bodies, and under which restrictions.
With -o json, it also has the rules of each restriction, and the Revisions that
cannot be held to them.

The command reads only the cluster's objects, and calls no pod. To see whether
events arrive, run "sidenote check".

The exit status is 2 if the list may be incomplete, for example for want of a
permission, and otherwise 0.`

const listExample = `  # List all models of the cluster:
  sidenote list -A

  # List the models with a label, as JSON:
  sidenote list -n team-a -l tier=production -o json`

// NewListCommand returns the command "list".
func NewListCommand() *cobra.Command {
	var (
		cluster  kube.Flags
		isAll    bool
		selector string
		format   outputflag.Format
	)
	cmd := &cobra.Command{
		Use:               "list",
		Short:             "List the models, and how each is logged",
		Long:              listLong,
		Example:           listExample,
		Args:              cobra.NoArgs,
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			var options ListOptions
			if options.Selector, err = labels.Parse(selector); err != nil {
				return fmt.Errorf("--selector must have a form such as tier=production: %w", err)
			}
			client, err := cluster.NewClient()
			if err != nil {
				return err
			}
			if !isAll {
				options.Namespace = client.Namespace()
			}

			stop := progress.StartSpinner("Reading the cluster")
			inventory, err := ListModels(cmd.Context(), client, options, time.Now())
			stop()
			if err := explainReadError(cmd.Context(), client, err); err != nil {
				return err
			}
			return printInventory(cmd, inventory, format, options.Namespace)
		},
	}

	cluster.AddTo(cmd)
	format.AddTo(cmd, "the models are the items of one object")
	cmd.Flags().BoolVarP(&isAll, "all-namespaces", "A", false, "list the models of all namespaces")
	cmd.Flags().StringVarP(&selector, "selector", "l", "", "label `selector` that a model must match, as in kubectl")
	return cmd
}

func printInventory(cmd *cobra.Command, inventory *Inventory, format outputflag.Format, namespace string) (err error) {
	switch {
	case format.IsJSON():
		err = writeJSON(cmd.OutOrStdout(), inventory)
	case len(inventory.Items) == 0:
		cmd.PrintErrf("No models found in %s.\n", cmp.Or(namespace, allNamespaces))
	default:
		err = inventory.WriteText(cmd.OutOrStdout(), namespace == "")
	}
	if err == nil && len(inventory.Gaps) > 0 {
		return errors.New("the list may lack models or restrictions:\n  " + strings.Join(inventory.Gaps, "\n  "))
	}
	return err
}
