/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package replay implements "sidenote replay", which sends recorded requests to a model again.
package replay

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/time/rate"

	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/terminal"
)

// These are a replay's GOMEMLIMIT and GOGC. The limit is low, because a replay may run in a table server's pod.
const (
	replayMemoryLimit = 128 << 20
	replayGCPercent   = 400
)

// NewCommand returns the command "replay".
func NewCommand(backends tableclient.Backends) *cobra.Command {
	var flags replayFlags
	command := &cobra.Command{
		Use:   "replay [CONDITION | WORD]...",
		Short: "Send logged requests to another model and compare the answers",
		Long: `Test a new model on logged traffic. The command resends requests, oldest first,
and reports how the outputs, failures, latency and token usage differ. Conditions
and words select the requests, as in sidenote find.

The command resends only POST requests to the inference paths of known APIs. Add
other paths with --path. The report counts the skipped requests by reason.

The command exits with status 1 if --max-failed or --max-changed is exceeded. By
default, one changed output or one newly failed request is enough. The status is 2
if the command could not run, or could not check one of those limits, for example
because most requests were redacted or not logged in full.`,
		Example: `  # Compare a new model on a team's traffic of the last 24 hours:
  sidenote replay --since 24h --where team=risk --to http://new-model

  # In CI, fail only if more than 1% of the outputs changed:
  sidenote replay --since 1h --to http://new-model --max-changed 1%

  # Replay against an LLM with a different name:
  sidenote replay --to http://new-model --as-model llama-70b`,
		RunE: func(command *cobra.Command, args []string) error {
			config, err := flags.parse(command, args)
			if err != nil {
				return err
			}
			return tableclient.WithRemedy(runReplay(command, config, backends))
		},
	}
	flags.addTo(command, backends.Cluster)
	return command
}

func runReplay(command *cobra.Command, config *replayConfig, backends tableclient.Backends) error {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(replayMemoryLimit))
	defer debug.SetGCPercent(debug.SetGCPercent(replayGCPercent))

	ctx := command.Context()
	source, err := config.from.OpenFor(ctx, backends, command.ErrOrStderr(), &config.filter)
	if err != nil {
		return err
	}
	defer source.Close()
	if err := tableclient.WarnOfMixedHops(ctx, command.ErrOrStderr(), source, config.filter); err != nil {
		return err
	}

	options := config.options
	options.OnRefusal = newRefusalPrinter(command.ErrOrStderr())
	replayer := replay.New(options)
	run := replayRun{config: config, source: source, replayer: replayer, stderr: command.ErrOrStderr()}
	report, runErr := run.execute(ctx)
	switch {
	case report.Requests > 0:
		printErr := printReport(command.OutOrStdout(), report, config.output.IsJSON())
		return errors.Join(runErr, printErr, config.limits.check(report))
	case runErr != nil:
		return runErr
	default:
		return noRequestsError(source, config.filter, report)
	}
}

// newRefusalPrinter returns a function that prints the first 20 throttled requests, and then one every 5 seconds.
func newRefusalPrinter(stderr io.Writer) func(replay.Refusal) {
	sometimes := &rate.Sometimes{First: 20, Interval: 5 * time.Second}
	return func(refusal replay.Refusal) {
		sometimes.Do(func() {
			if terminal.IsTerminal(os.Stderr) {
				// Erase the progress bar. Write to os.Stderr directly, because the stderr writer escapes control characters.
				fmt.Fprint(os.Stderr, "\r\x1b[K")
			}
			fmt.Fprintln(stderr, refusal)
		})
	}
}

func printReport(out io.Writer, report *replay.Report, asJSON bool) error {
	var err error
	if asJSON {
		encoder := json.NewEncoder(out)
		encoder.SetIndent("", "  ")
		err = encoder.Encode(report)
	} else {
		_, err = io.WriteString(out, report.Text())
	}
	if err != nil {
		return fmt.Errorf("print the report: %w", err)
	}
	return nil
}

// noRequestsError explains why nothing was replayed. A replay of nothing must not pass in CI.
func noRequestsError(source *tableclient.Table, filter table.Filter, report *replay.Report) error {
	var reasons []string
	for _, reason := range slices.Sorted(maps.Keys(report.Skipped)) {
		reasons = append(reasons, fmt.Sprintf("%s × %s", format.Count(report.Skipped[reason]), reason))
	}
	if len(reasons) == 0 {
		return fmt.Errorf("no replayable requests in %s.%s Check the filters with sidenote find",
			source.Name, filter.ExplainEmpty())
	}
	details := " (skipped: " + strings.Join(reasons, ", ") + ")"
	if hint := report.PathHint(); hint != "" {
		details += ". " + hint
	}
	return fmt.Errorf("no replayable requests in %s%s", source.Name, details)
}

// replayLimits decide the exit status of a replay. The shares are from 0 to 1.
type replayLimits struct {
	maxChanged float64
	maxFailed  float64
	// requiresComparison is true if --max-changed was given.
	requiresComparison bool
	// hasMaxFailed is true if --max-failed was given. Unless requiresComparison is set, a replay can then pass without
	// comparing any outputs, as in a load test.
	hasMaxFailed bool
}

// check returns an error for each reason why the new model does not pass. Only an exceeded limit exits with 1.
func (l replayLimits) check(report *replay.Report) error {
	var errs, exceeded []error
	if len(report.Problems) > 0 {
		errs = append(errs, errors.New("the baseline failed: see the problems in the report"))
	}
	if share := report.ChangedShare(); share > l.maxChanged {
		exceeded = append(exceeded, fmt.Errorf("%.3g%% of the outputs changed, which exceeds --max-changed %.6g%%",
			100*share, 100*l.maxChanged))
	}
	if share := report.FailedShare(); share > l.maxFailed {
		exceeded = append(exceeded, fmt.Errorf("%.3g%% of the requests are new failures, which exceeds --max-failed %.6g%%",
			100*share, 100*l.maxFailed))
	}
	switch passes := len(exceeded) == 0; {
	case passes && report.DescribeIncomplete() != "":
		errs = append(errs, fmt.Errorf("cannot evaluate the model: %s. To judge it by the others alone, add the filters "+
			"request_redacted=false and 'request_omitted!=(any)'", report.DescribeIncomplete()))
	case passes && report.Constant > 0:
		errs = append(errs, errors.New("cannot evaluate the model: --ignore leaves the same output for every request to a "+
			"path. Ignore fewer fields, or replay more varied requests. If the path only starts jobs, filter it out"))
	case passes && report.ChangedShare()+report.UntestedShare() > l.maxChanged:
		errs = append(errs, fmt.Errorf("too few requests to tell a change from the baseline's variation: "+
			"replay at least %d for each service and API", replay.MinSignTestOutputs))
	case report.Compared() == 0 && l.requiresComparison:
		errs = append(errs, errors.New("cannot check --max-changed: no outputs could be compared"))
	case report.Compared() == 0 && passes && !l.hasMaxFailed:
		errs = append(errs, errors.New("no outputs could be compared: to check only for failures, add --max-failed 0%"))
	}
	return errors.Join(errors.Join(errs...), exitstatus.Found(errors.Join(exceeded...)))
}
