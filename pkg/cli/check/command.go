/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/kube"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/plugin"
	"github.com/sidenote-dev/sidenote/pkg/internal/outputflag"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

const checkLong = `Troubleshoot missing events. The command checks each step from the installation to
the subscribers. Start with the first failure, which comes with a fix.

NAME is a model: an InferenceService, a Knative Service or a Deployment. The
default is all models of the namespace. The command is read-only, and never wakes
a model that is scaled to zero. A step is skipped if RBAC does not allow it.

The exit status is 1 if any step of the check failed. If no step failed, the status
is 2 if the cluster could not be read, or if a step was skipped for lack of a
permission or a response. In all other cases the status is 0.`

const checkExample = `  # Check all models of a namespace:
  sidenote check -n team-a

  # Find out why a Trigger gets no events of a model:
  sidenote check -n team-a my-model --trigger fraud-detection`

// NewCommand returns the command "check".
func NewCommand() *cobra.Command {
	var (
		cluster kube.Flags
		options Options
		format  outputflag.Format
	)
	cmd := &cobra.Command{
		Use:               "check [NAME]",
		Short:             "Find out why events do not arrive",
		Long:              checkLong,
		Example:           checkExample,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			if options.MaxPods < 1 {
				return errors.New("--max-pods must be at least 1")
			}
			if len(args) > 0 {
				options.Name = args[0]
			}
			report, err := runCheck(cmd.Context(), &cluster, options)
			if err != nil {
				return err
			}
			return printReport(cmd, report, format, kubectlCommand(&cluster))
		},
	}

	cluster.AddTo(cmd)
	format.AddTo(cmd, "the report is printed as JSON")
	cmd.Flags().StringArrayVar(&options.Triggers, "trigger", nil,
		"`name` of a Trigger whose filter must match the model's events. Can be repeated")
	cmd.Flags().IntVar(&options.MaxPods, "max-pods", DefaultMaxPods,
		"maximum `number` of pods whose sidecar status is read, each through a port forward")
	return cmd
}

func runCheck(ctx context.Context, cluster *kube.Flags, options Options) (*Report, error) {
	client, err := cluster.NewClient()
	if err != nil {
		return nil, err
	}
	options.Namespace = client.Namespace()

	snapshot, err := Collect(ctx, client, options, time.Now())
	if err := ExplainReadError(ctx, client, err); err != nil {
		return nil, err
	}
	return Run(snapshot), nil
}

// ExplainReadError returns the command's error for the outcome of reading a cluster, or nil if that has worked.
func ExplainReadError(ctx context.Context, client *kube.Client, err error) error {
	switch {
	case ctx.Err() != nil:
		return errors.New("interrupted")
	case err != nil:
		err = egress.WithoutURL(err) // Which request failed first is of no interest.
		return fmt.Errorf("cannot read the cluster of context %s: %w", client.Context(), err)
	default:
		return nil
	}
}

// kubectlLine matches the start of a command in a remedy.
var kubectlLine = regexp.MustCompile(`(?m)^kubectl `)

// kubectlCommand returns "kubectl " followed by the user's --kubeconfig and --context flags, if any. Without those
// flags, a suggested command could change the wrong cluster.
func kubectlCommand(cluster *kube.Flags) string {
	command := "kubectl "
	for _, flag := range [][2]string{{"--kubeconfig", cluster.Kubeconfig}, {"--context", cluster.Context}} {
		if name, value := flag[0], flag[1]; value != "" {
			command += name + " " + strutil.ShellWord(value) + " "
		}
	}
	return command
}

func printReport(cmd *cobra.Command, report *Report, format outputflag.Format, kubectl string) error {
	rename := plugin.NewRenamer(cmd.Root())
	for i, result := range report.Results {
		report.Results[i].Remedy = rename(kubectlLine.ReplaceAllLiteralString(result.Remedy, kubectl))
	}

	var err error
	if format.IsJSON() {
		err = outputflag.WriteJSON(cmd.OutOrStdout(), report)
	} else {
		err = report.WriteText(cmd.OutOrStdout())
	}
	if err != nil {
		return err
	}

	cmd.SilenceErrors = true // The report has said it.
	return report.Err()
}
