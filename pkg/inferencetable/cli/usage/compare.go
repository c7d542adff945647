/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/sidenote-dev/sidenote/pkg/exitstatus"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/compare"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/progress"
)

// allValues is the value of a bare --compare.
const allValues = "all"

type compareFlags struct {
	values      string
	failIfWorse bool
	// nextWord is the argument directly after a bare --compare, or empty.
	nextWord string
}

func (f *compareFlags) addTo(command *cobra.Command) {
	flags := command.Flags()
	flags.StringVar(&f.values, "compare", "", "compare two Revisions, or two values of the last --by column, given as "+
		"`OLD,NEW`. Without a value, the baseline is the oldest Revision that served at the same time, or else the "+
		"one that was replaced. For another column, it is the group with the most requests")
	flags.Lookup("compare").NoOptDefVal = allValues
	flags.BoolVar(&f.failIfWorse, "fail-if-worse", false,
		"with --compare, exit with 1 if a candidate is worse, and with 2 if the result is inconclusive")
	command.MarkFlagsMutuallyExclusive("compare", "step")

	// Find the word after --compare. pflag records no positions, but calls the normalizer as it reaches each flag.
	var previousName string
	var previousArgs int
	flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if previousName == "compare" && f.values == allValues && flags.NArg() > previousArgs {
			f.nextWord = flags.Arg(previousArgs)
		}
		previousName, previousArgs = name, flags.NArg()
		return pflag.NormalizedName(name)
	})
}

// validate refuses "--compare a,b", which would otherwise search for the word a,b.
func (f *compareFlags) validate() error {
	if f.nextWord == "" {
		return nil
	}
	return fmt.Errorf("%q follows --compare: to name two values, write --compare=a,b. "+
		"To search for it, put it before --compare", f.nextWord)
}

func (o *usageOptions) runComparison(command *cobra.Command, querier table.Querier, requested table.Filter) error {
	if !command.Flags().Changed("by") {
		o.query.By = []string{"revision"}
	}
	if !command.Flags().Changed("compare") {
		return errors.New("--fail-if-worse needs --compare")
	}
	var baseline, candidate string
	if o.compare.values != allValues {
		baseline, candidate, _ = strings.Cut(o.compare.values, ",")
		if baseline == "" || candidate == "" {
			return fmt.Errorf("invalid --compare %q: must be OLD,NEW, such as shop-00001,shop-00002", o.compare.values)
		}
	}
	stopSpinner := progress.StartSpinner("Comparing")
	comparison, err := compare.New(command.Context(), querier, o.query, baseline, candidate, time.Now())
	if err == nil {
		comparison.Report.UnsearchedWarning, err = table.DescribeUnsearched(command.Context(), querier, requested)
	}
	stopSpinner()
	if err != nil {
		return err
	}
	if err := comparison.Report.CheckFields(command.Context(), querier); err != nil {
		return err
	}
	if err := comparisonWriters[o.output.String()](command.OutOrStdout(), comparison); err != nil {
		return fmt.Errorf("print comparison: %w", err)
	}
	printWarnings(command.ErrOrStderr(), comparison.Report)
	if len(comparison.Pairs) > 0 {
		fmt.Fprintln(command.ErrOrStderr(), strings.Join(comparison.Notes(), "\n"))
	}

	isWorse, err := comparison.Gate()
	isIncomplete := len(comparison.Pairs) == 0 || len(comparison.Report.Unreadable) > 0
	switch {
	case err != nil && (o.compare.failIfWorse || isIncomplete):
		return fmt.Errorf("cannot evaluate: %w", err)
	case isWorse && o.compare.failIfWorse:
		return exitstatus.Found(errors.New("a candidate is worse than its baseline"))
	default:
		return nil
	}
}

var comparisonWriters = map[string]func(io.Writer, *compare.Comparison) error{
	"text": writeComparisonText, "csv": writeComparisonCSV, "json": writeComparisonJSON,
}

func writeComparisonText(out io.Writer, comparison *compare.Comparison) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	currency := comparison.Report.Currency()
	for _, pair := range comparison.Pairs {
		fmt.Fprintln(w, pair.Summary)
		fmt.Fprintln(w, pair.Period)
		if pair.RuledOut != "" {
			fmt.Fprintln(w, pair.RuledOut)
		}
		fmt.Fprintf(w, "\n\t\t%.40q\t%.40q\t\n", pair.Baseline.Value, pair.Candidate.Value)
		for _, m := range pair.Measures {
			if m.Baseline != nil || m.Candidate != nil || m.Verdict != "" {
				values := m.Describe(currency)
				fmt.Fprintf(w, "\t%s\t%s\t%s\t%s\n", m.Label, values[0], values[1], pair.Label(m.Verdict))
			}
		}
		fmt.Fprintln(w)
	}
	return w.Flush()
}

// writeComparisonCSV writes one row per measure for each pair of baseline and candidate. The last two columns give the
// compared period. An unknown value is an empty cell.
func writeComparisonCSV(out io.Writer, comparison *compare.Comparison) error {
	number := func(value *float64) string {
		if value == nil {
			return ""
		}
		return strconv.FormatFloat(*value, 'f', -1, 64)
	}
	records := [][]string{
		{"scope", "baseline", "candidate", "measure", "baseline_value", "candidate_value", "verdict", "since", "until"},
	}
	for _, pair := range comparison.Pairs {
		since, until := pair.Period.Since.Format(time.RFC3339), pair.Period.Until.Format(time.RFC3339)
		for _, m := range pair.Measures {
			records = append(records, []string{
				usage.CSVCell(pair.Scope),
				usage.CSVCell(pair.Baseline.Value), usage.CSVCell(pair.Candidate.Value),
				m.Name, number(m.Baseline), number(m.Candidate), string(m.Verdict), since, until,
			})
		}
	}
	return csv.NewWriter(out).WriteAll(records)
}

func writeComparisonJSON(out io.Writer, comparison *compare.Comparison) error {
	fields := map[string]any{
		"engine":   comparison.Report.Filter.Engine,
		"field":    comparison.Field,
		"pairs":    append([]compare.Pair{}, comparison.Pairs...),
		"warnings": append(comparison.Report.Warnings(), comparison.Notes()...),
	}
	if until := comparison.Report.CompleteUntil; !until.IsZero() {
		fields["complete_until"] = until
	}
	return json.NewEncoder(out).Encode(fields)
}
