/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tableclient

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// ClusterFlags are the flags that [Cluster.AddFlags] defines, and the rules for when they apply.
type ClusterFlags struct {
	// Cluster finds tables in Kubernetes. It is nil in a binary without a Kubernetes client.
	Cluster Cluster
	FlagSet *pflag.FlagSet
}

// AddTo defines the flags of cluster, which may be nil.
func (f *ClusterFlags) AddTo(command *cobra.Command, cluster Cluster) {
	f.Cluster = cluster
	f.FlagSet = command.Flags()
	if cluster != nil {
		cluster.AddFlags(command)
	}
}

// IsSelected reports whether a flag asks for a cluster. It fails if that contradicts --from.
func (f *ClusterFlags) IsSelected() (bool, error) {
	isSelected := false
	for _, name := range []string{"namespace", "context", "kubeconfig"} {
		if !f.FlagSet.Changed(name) {
			continue
		}
		// Reject a blank value, so that an empty variable in a script cannot select another table.
		if strings.TrimSpace(f.FlagSet.Lookup(name).Value.String()) == "" {
			return false, fmt.Errorf("invalid --%s: must not be blank", name)
		}
		if f.FlagSet.Changed("from") {
			return false, fmt.Errorf("--from and --%s both select a table: remove one. "+
				"To filter by namespace, use --where namespace=NAME", name)
		}
		isSelected = true
	}
	return isSelected, nil
}

// IsAvailable reports whether the command can fall back to a cluster: a kubeconfig exists, and --from is not set.
func (f *ClusterFlags) IsAvailable() bool {
	return f.Cluster != nil && !f.FlagSet.Changed("from") && f.Cluster.IsConfigured()
}

// FindTable returns the namespace's own table, or else its only shared one. It names the others on stderr.
func (f *ClusterFlags) FindTable(ctx context.Context, stderr io.Writer) (*ClusterTable, error) {
	found, err := f.Cluster.FindTables(ctx)
	if err != nil {
		return nil, err
	}
	first, others := found.Tables[0], found.Tables[1:]
	for _, other := range others {
		if first.IsShared() {
			return nil, fmt.Errorf("the events of namespace %s reach the tables in %s and %s: choose one with -n",
				first.Namespace, first.ServerNamespace, other.ServerNamespace)
		}
		fmt.Fprintf(stderr, "Note: the events of namespace %s also reach the table in namespace %s. "+
			"For that one, use -n %[2]s --where namespace=%[1]s\n", other.Namespace, other.ServerNamespace)
	}
	return first, first.CheckServers()
}

// Flags select the table that a command reads. The first of these applies:
//
//  1. --from
//  2. -n, --context or --kubeconfig
//  3. a server on the default port of this machine
//  4. the current context and namespace of the kubeconfig
type Flags struct {
	ClusterFlags
	Location Location
}

// AddTo defines --from, and the flags of cluster unless it is nil.
func (f *Flags) AddTo(command *cobra.Command, cluster Cluster) {
	f.Location.AddTo(command)
	f.ClusterFlags.AddTo(command, cluster)
	if cluster != nil {
		command.Long += "\n\n" + `The command uses the table server on this machine if one is running, and otherwise
the table in kubectl's current namespace. To choose another table, use --from. For
a table in a cluster, use -n, --context or --kubeconfig.`
	}
}

// Given returns the wanted flags of the command line as words, for a command that is suggested to the user. They lack
// the token of a URL.
func (f *Flags) Given(isWanted func(name string) bool) (words []string) {
	f.FlagSet.Visit(func(flag *pflag.Flag) {
		values := []string{flag.Value.String()}
		switch list, isList := flag.Value.(pflag.SliceValue); {
		case !isWanted(flag.Name):
			return
		case flag.Value.Type() == "stringSlice":
			values = []string{strings.Join(list.GetSlice(), ",")}
		case isList:
			values = list.GetSlice()
		case flag.Name == "from" && f.Location.IsServer() && strings.ContainsAny(values[0], "?#@"):
			values[0] = "URL_WITH_TOKEN"
		case flag.NoOptDefVal != "":
			words = append(words, "--"+flag.Name+"="+values[0])
			return
		}
		for _, value := range values {
			words = append(words, "--"+flag.Name, value)
		}
	})
	return words
}

// FindInCluster returns the cluster's table, or nil if the command should use f.Location. It prints any choice it made.
func (f *Flags) FindInCluster(ctx context.Context, stderr io.Writer) (*ClusterTable, error) {
	isSelected, err := f.IsSelected()
	switch {
	case err != nil:
		return nil, err
	case isSelected:
	case !f.IsAvailable():
		return nil, nil
	case isListening(ctx, f.Location):
		fmt.Fprintf(stderr, "Using the table at %s. For the one in a cluster, add -n NAMESPACE\n", f.Location)
		return nil, nil
	}

	found, err := f.FindTable(ctx, stderr)
	if err != nil && !isSelected {
		return nil, fmt.Errorf("no table server runs at %s: start sidenote dev, or set --from or -n.\n"+
			"The cluster was tried too: %w", f.Location, err)
	}
	if err != nil {
		return nil, err
	}
	found.Announce(stderr)
	return found, nil
}

// Open opens the selected table without modifying it. Notes for the user go to stderr.
func (f *Flags) Open(ctx context.Context, backends Backends, stderr io.Writer) (*Table, error) {
	found, err := f.FindInCluster(ctx, stderr)
	switch {
	case err != nil:
		return nil, err
	case found != nil:
		return found.Open(ctx)
	default:
		return f.Location.Open(ctx, backends, stderr)
	}
}

// OpenFor opens the selected table, and then validates and updates filter with [Table.Resolve].
func (f *Flags) OpenFor(
	ctx context.Context, backends Backends, stderr io.Writer, filter *table.Filter,
) (*Table, error) {
	opened, err := f.Open(ctx, backends, stderr)
	if err != nil {
		return nil, err
	}
	if err := opened.Resolve(ctx, filter); err != nil {
		opened.Close()
		return nil, err
	}
	return opened, nil
}

// Resolve replaces the short IDs in a user's filter. It fails if the filter has an unknown field.
func (t *Table) Resolve(ctx context.Context, filter *table.Filter) (err error) {
	if *filter, err = table.ResolveShortIDs(ctx, t, *filter); err != nil {
		return err
	}
	err = table.CheckFields(ctx, t, *filter)
	if _, isUnknown := errors.AsType[*table.UnknownFieldError](err); isUnknown {
		return fmt.Errorf("%w.\nTo search for a text that looks like a condition, quote it twice: '\"a=b\"'", err)
	}
	return err
}

func isListening(ctx context.Context, server Location) bool {
	serverURL, err := server.ParseURL()
	if err != nil {
		return false
	}
	dialer := net.Dialer{Timeout: 5 * time.Second}
	conn, err := dialer.DialContext(ctx, "tcp", serverURL.Host)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}
