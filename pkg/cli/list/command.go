/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package list is the command "sidenote list". It prints how each model of a namespace or a cluster is logged. With -f, it
// prints the result of package preview instead.
//
// [Inventory] is the command's output, and owns one [Item] for each model. [SourceRules] are the restrictions of an Item
// that come from one object. These types only format a check.Coverage: the rules that decide whether a model is logged are
// in package check. They do not change after [Models] has returned, so they need no lock.
//
// The scripts in pkg/cli/check/testdata test this package, because they compare it with "sidenote check" on one cluster.
package list

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/sidenote-dev/sidenote/pkg/cli/check"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/kube"
	"github.com/sidenote-dev/sidenote/pkg/cli/preview"
	"github.com/sidenote-dev/sidenote/pkg/internal/outputflag"
	"github.com/sidenote-dev/sidenote/pkg/internal/progress"
)

const listLong = `List the models of a namespace or a cluster. For a logged model, the list shows the
binding, the sink, whether bodies are logged, and any restrictions, such as
redaction. For any other model, it shows why the model is not logged. With -o json,
the list also has the rules of each restriction, and the Revisions in which those
rules cannot be enforced.

The command reads only the cluster's objects, and calls no pod. To see whether
events arrive, run "sidenote check".

With -f, the command instead lists the Knative Services that the bindings in a file
would change. A ClusterLoggerBinding in that file implies -A.

The exit status is 2 if the list may be incomplete, for example because a permission
is missing. With -f, the status is 1 if the file's bindings would take something
away from a service, such as its logging, a sink or a redaction rule. Otherwise the
status is 0.`

const listExample = `  # List all models of the cluster:
  sidenote list -A

  # List the models with a label, as JSON:
  sidenote list -n team-a -l tier=production -o json`

// NewCommand returns the command "list".
func NewCommand() *cobra.Command {
	var (
		cluster  kube.Flags
		isAll    bool
		selector string
		files    []string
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
			var options Options
			if options.Selector, err = labels.Parse(selector); err != nil {
				return fmt.Errorf("--selector must have a form such as tier=production: %w", err)
			}
			client, err := cluster.NewClient()
			if err != nil {
				return err
			}
			if len(files) > 0 {
				return runPreview(cmd, client, files, options.Selector, format)
			}
			if !isAll {
				options.Namespace = client.Namespace()
			}

			stop := progress.StartSpinner("Reading the cluster")
			inventory, err := Models(cmd.Context(), client, options, time.Now())
			stop()
			if err := check.ExplainReadError(cmd.Context(), client, err); err != nil {
				return err
			}
			return printInventory(cmd, inventory, format, options.Namespace)
		},
	}

	cluster.AddTo(cmd)
	format.AddTo(cmd, "the models are the items of one object")
	cmd.Flags().BoolVarP(&isAll, "all-namespaces", "A", false, "list the models of all namespaces")
	cmd.Flags().StringVarP(&selector, "selector", "l", "", "label `selector` that a model must match, as in kubectl")
	cmd.Flags().StringArrayVarP(&files, "filename", "f", nil, "`file` with bindings to preview, or - for standard input")
	return cmd
}

func runPreview(
	cmd *cobra.Command, client *kube.Client, files []string, selector labels.Selector, format outputflag.Format,
) error {
	if len(files) > 1 {
		return errors.New("--filename must be given once: put all bindings into one file")
	}
	filename, input := files[0], cmd.InOrStdin()
	if filename != "-" {
		file, err := os.Open(filename)
		if err != nil {
			return fmt.Errorf("--filename: %w", err)
		}
		defer file.Close()
		input = file
	}
	bindings, err := preview.ReadBindings(input, client.Namespace())
	if err != nil {
		return fmt.Errorf("--filename %s: %w", filename, err)
	}

	stop := progress.StartSpinner("Reading the cluster")
	result, err := preview.Bindings(cmd.Context(), client, bindings, selector)
	stop()
	switch {
	case check.IsReadError(err) || cmd.Context().Err() != nil:
		return check.ExplainReadError(cmd.Context(), client, err)
	case err != nil:
		return err
	case format.IsJSON():
		err = outputflag.WriteJSON(cmd.OutOrStdout(), result)
	case len(result.Items) > 0:
		err = result.WriteText(cmd.OutOrStdout())
	case len(result.Gaps) == 0:
		cmd.PrintErrln("No service would change its settings.")
	}
	return cmp.Or(err, result.Err())
}

func printInventory(cmd *cobra.Command, inventory *Inventory, format outputflag.Format, namespace string) (err error) {
	switch {
	case format.IsJSON():
		err = outputflag.WriteJSON(cmd.OutOrStdout(), inventory)
	case len(inventory.Items) == 0:
		cmd.PrintErrf("No models found in %s.\n", cmp.Or(namespace, "all namespaces"))
	default:
		err = inventory.WriteText(cmd.OutOrStdout(), namespace == "")
	}
	if err == nil && len(inventory.Gaps) > 0 {
		return errors.New("the list may be missing models or restrictions:\n  " + strings.Join(inventory.Gaps, "\n  "))
	}
	return err
}
