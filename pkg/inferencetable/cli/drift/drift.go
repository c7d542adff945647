/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package drift implements "sidenote drift", which compares the features of models with their history.
package drift

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/filterflag"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/outputflag"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// driftGCPercent is the command's GOGC. A low value cuts peak memory, and is cheap as the heap holds few pointers.
const driftGCPercent = 40

type driftOptions struct {
	filter filterflag.Flags
	from   tableclient.Flags
	output outputflag.Format

	reference                      string
	referenceSince, referenceUntil string
	featureNames                   string
	teamBy                         string
}

// NewCommand returns the command "drift".
func NewCommand(backends tableclient.Backends) *cobra.Command {
	var options driftOptions
	command := &cobra.Command{
		Use:   "drift [CONDITION | WORD]...",
		Short: "Detect data drift in predictive models",
		Long: `Detect data drift in the features and outputs of predictive models. The command
compares today's requests with the same hours of the previous 28 days. It uses a
deterministic sample of up to 10000 rows per day.

To check another period, use --since and --until. To compare with another baseline
than those 28 days, name a file with --reference, or a time window with
--reference-since. Other filters apply to both the period and the baseline. The
command also checks each day of the period, and the period's latest three hours.

If a feature becomes constant, disappears or changes its type, it is reported for
up to 28 days. If the change was intended, choose a baseline from after it.

The exit status is 0 if every feature and output was compared and none drifted, and
1 if any drifted. Otherwise the result is inconclusive, and the status is 2. For
example, a model has too few rows or no earlier traffic, a column or a file could
not be read, or a feature is unusual only in the latest three hours of a day.`,
		Example: `  # Compare today with the 28 days before:
  sidenote drift

  # Compare the last five minutes with the hour before them:
  sidenote drift --since 5m --reference-since 65m

  # Compare one model with its training set:
  sidenote drift --where service=my-model --reference train.parquet

  # Print the names of the features that drifted:
  sidenote drift -o json | jq -r '.findings[] | select(.verdict == "drifted") | .name'`,
		RunE: func(command *cobra.Command, args []string) error {
			if os.Getenv("GOGC") == "" {
				defer debug.SetGCPercent(debug.SetGCPercent(driftGCPercent))
			}
			return tableclient.WithRemedy(options.run(command, args, backends))
		},
	}
	options.filter.AddTo(command)
	options.from.AddTo(command, backends.Cluster)
	flags := command.Flags()
	since, until := flags.Lookup("since"), flags.Lookup("until")
	since.Usage = strings.Replace(since.Usage, "there is no lower bound", "the last local midnight before --until", 1)
	until.Usage = strings.Replace(until.Usage, "there is no upper bound", "now", 1)
	flags.StringVar(&options.reference, "reference", "",
		"Parquet, .xlsx, .csv, .tsv or .txt `file` to compare with, such as the training set. "+
			"Its columns are matched with features by name")
	flags.StringVar(&options.referenceSince, "reference-since", "",
		"start `time` of a window to compare with, in the same formats as --since")
	flags.StringVar(&options.referenceUntil, "reference-until", "",
		"end `time` of the window to compare with. By default it ends at --since")
	flags.StringVar(&options.featureNames, "feature-names", "",
		"comma-separated `names` for features that the request does not name. By default they come from the "+
			"metadata attribute featurenames, or are positions")
	flags.StringVar(&options.teamBy, "team-by", "",
		"metadata `attribute` that holds the team of a request, as for sidenote table. Each team is checked separately")
	options.output.AddTo(command, "each model is printed as one line")
	return command
}

type driftRun struct {
	options  *driftOptions
	args     []string
	source   *tableclient.Table
	detector *drift.Detector
	filter   table.Filter
	// query is a template. Its Service is set for each comparison.
	query  drift.Query
	stdout io.Writer
}

func (o *driftOptions) run(command *cobra.Command, args []string, backends tableclient.Backends) error {
	if err := metadata.CheckNotReserved(o.teamBy); err != nil {
		return fmt.Errorf("invalid --team-by: %w: name the attribute that holds the team, such as team", err)
	}
	r := &driftRun{options: o, args: args, stdout: command.OutOrStdout()}
	o.filter.ShowsTimes = true
	var err error
	if r.filter, err = o.filter.ParseSearch(args); err != nil {
		return err
	}
	if r.query, err = o.parsePeriods(r.filter, time.Now()); err != nil {
		return err
	}
	if o.filter.FlagSet.Changed("reference") {
		reference, err := openReference(o.reference)
		if err != nil {
			return fmt.Errorf("invalid --reference: %w", err)
		}
		defer reference.Close()
		r.query.Reference = &reference.Dataset
		for _, note := range reference.notes {
			fmt.Fprintln(command.ErrOrStderr(), note)
		}
	}

	ctx := command.Context()
	if r.source, err = o.from.OpenFor(ctx, backends, command.ErrOrStderr(), &r.filter); err != nil {
		return err
	}
	defer r.source.Close()
	r.detector = &drift.Detector{Querier: r.source, TeamBy: o.teamBy, FeatureNames: o.featureNames}
	return r.compareAll(ctx)
}

// parsePeriods returns a query with the current period and the baseline window that the flags select.
func (o *driftOptions) parsePeriods(filter table.Filter, now time.Time) (drift.Query, error) {
	window, err := table.ParseBounds(o.referenceSince, o.referenceUntil, now)
	hasWindow := !window.Since.IsZero()
	switch {
	case err != nil:
		return drift.Query{}, fmt.Errorf("--reference-since or --reference-until: %w", err)
	case !hasWindow && !window.Until.IsZero():
		return drift.Query{}, errors.New("--reference-until needs --reference-since")
	case hasWindow && o.reference != "":
		return drift.Query{}, errors.New("set either --reference or --reference-since")
	case hasWindow && filter.Since.IsZero() && window.Until.IsZero():
		return drift.Query{}, errors.New("--reference-since needs --since, where the period to evaluate starts")
	}

	current := drift.Today(now)
	if !filter.Until.IsZero() {
		current = drift.Today(filter.Until.Add(-time.Microsecond))
	}
	switch {
	case !filter.Since.IsZero():
		current.Since = filter.Since
	case hasWindow:
		current.Since = window.Until
	}
	if !current.Since.Before(current.Until) {
		return drift.Query{}, errors.New("invalid --since: must be in the past, and before --until")
	}
	if !hasWindow {
		return drift.Query{Current: current}, nil
	}

	baseline := drift.Period{Since: window.Since, Until: window.Until}
	if baseline.Until.IsZero() {
		baseline.Until = current.Since
	}
	if !baseline.Since.Before(baseline.Until) {
		return drift.Query{}, errors.New("invalid --reference-since: must be before --reference-until, or else before --since")
	}
	// Allow the periods to overlap slightly. The flags --since 1h and --reference-until 1h are evaluated moments apart.
	const tolerance = time.Second
	if baseline.Until.Sub(current.Since) > tolerance && current.Until.Sub(baseline.Since) > tolerance {
		return drift.Query{}, errors.New("invalid --reference-until: the two windows must not overlap")
	}
	return drift.Query{Current: current, Baseline: []drift.Period{baseline}}, nil
}

func (r *driftRun) compareAll(ctx context.Context) error {
	list, err := r.detector.Services(ctx, r.query.Current.Restrict(r.filter))
	if err != nil {
		return err
	}
	if len(list.Services) == 0 {
		return errors.Join(r.explainNoService(ctx), tableclient.UnreadableFilesError(list.Unreadable))
	}

	var drifted int
	var failures []error
	unreadable := list.Unreadable
	if list.IsTruncated {
		failures = append(failures, errors.New("there are too many models to compare them all: choose some with --where"))
	}
	for _, service := range list.Services {
		query := r.query
		query.Service = service
		result, err := r.detector.Compare(ctx, query)
		if mismatch, isMismatch := errors.AsType[*drift.MismatchError](err); isMismatch {
			failures = append(failures, fmt.Errorf("%s: %w. Name the features with --feature-names NAME,NAME,... "+
				"in the order of the requests, rename the columns, or choose the model with --where", service, mismatch))
			continue
		}
		if err != nil {
			return fmt.Errorf("%s: %w", service, err)
		}
		if err := r.print(result); err != nil {
			return fmt.Errorf("print report: %w", err)
		}
		drifted += len(result.Drifted())
		unreadable.Add(result.Unreadable...)
		if result.Verdict == drift.TooFewRows {
			failures = append(failures, r.explainUndecided(ctx, result))
		}
		if result.Verdict == drift.Changing {
			failures = append(failures, fmt.Errorf("%s is unusual only in its latest hours, so drift is not ruled out: "+
				"check again later, or evaluate those hours alone", service))
		}
		if result.IsPartial {
			failures = append(failures, fmt.Errorf("%s was compared only in part: see the notes of its report", service))
		}
	}

	if len(unreadable) > 0 {
		// errors.New drops exit status 1, which means "drift found". Unreadable files must exit with 2.
		failures = append(failures, errors.New(tableclient.UnreadableFilesError(unreadable).Error()))
	}
	err = errors.Join(failures...)
	if drifted > 0 {
		// Drift decides the exit status even if other errors occurred, so that scripts notice it.
		return exitstatus.Found(errors.Join(fmt.Errorf("found drift in %s", countColumns(drifted)), err))
	}
	return err
}

func countColumns(count int) string {
	if count == 1 {
		return "1 feature or output"
	}
	return fmt.Sprintf("%d features or outputs", count)
}

func (r *driftRun) print(result *drift.Result) error {
	if r.options.output.IsJSON() {
		encoder := json.NewEncoder(r.stdout)
		encoder.SetEscapeHTML(false)
		return encoder.Encode(result)
	}
	_, err := io.WriteString(r.stdout, formatDrift(result, r.describeReference(result)))
	return err
}

func (r *driftRun) describeReference(result *drift.Result) string {
	switch {
	case r.query.Reference != nil:
		return "of " + r.options.reference
	case r.query.Baseline != nil:
		return formatPeriod(r.query.Baseline[0])
	default:
		return "of " + strutil.Count(result.ReferencePeriods, "earlier day")
	}
}
