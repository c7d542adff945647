/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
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
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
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
		"`OLD,NEW`. Without a value, each Revision's baseline is the busiest earlier one that served beside it or "+
		"just before it. For another column, it is the group with the most requests")
	flags.Lookup("compare").NoOptDefVal = allValues
	flags.BoolVar(&f.failIfWorse, "fail-if-worse", false,
		"with --compare=OLD,NEW, exit with 1 if NEW is worse, and with 2 if the result is inconclusive")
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

func (o *usageOptions) runComparison(
	command *cobra.Command, args []string, querier table.Querier, requested table.Filter,
) error {
	if !command.Flags().Changed("by") {
		o.query.By = []string{"revision"}
	}
	if !command.Flags().Changed("compare") {
		return errors.New("--fail-if-worse needs --compare=OLD,NEW")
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
	if o.compare.failIfWorse && baseline == "" {
		return o.askForNames(command, args, querier, comparison)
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

// askForNames returns the error for --fail-if-worse without names. It has the complete command for each service whose
// latest rollout is clear, and lists the values of the others.
func (o *usageOptions) askForNames(
	command *cobra.Command, args []string, querier table.Querier, comparison *compare.Comparison,
) error {
	const maxServices, maxValues = 5, 10

	choices, err := comparison.SuggestNames(command.Context(), querier, maxServices)
	if err != nil {
		return err
	}
	lines := []string{"--fail-if-worse needs the old and the new value: write --compare=OLD,NEW."}
	for _, choice := range choices {
		scope := fmt.Sprintf("%q", cmp.Or(choice.Scope, "the service"))
		if choice.Baseline == "" {
			values := make([]string, len(choice.Values))
			for i, value := range choice.Values {
				values[i] = strconv.Quote(value)
			}
			lines = append(lines, fmt.Sprintf("The requests of %s do not show which %s is the new one. They have: %s",
				scope, comparison.Field, strutil.JoinFirst(values, maxValues)))
			continue
		}
		isKept := func(flag string) bool { return flag != "compare" && flag != "fail-if-worse" }
		words := slices.Concat(args, o.from.Given(isKept))
		if len(comparison.Choices()) > 1 {
			isGiven := func(condition string) bool { return slices.Contains(args, condition) }
			words = append(words, slices.DeleteFunc(choice.Service, isGiven)...)
		}
		words = append(words, "--compare="+choice.Baseline+","+choice.Candidate, "--fail-if-worse")
		for i, word := range words {
			words[i] = strutil.ShellWord(word)
		}
		lines = append(lines, fmt.Sprintf("For the latest rollout that %s has logged, check the names and run:", scope),
			"  "+command.CommandPath()+" "+strings.Join(words, " "))
	}
	return errors.New(strings.Join(lines, "\n"))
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
				values, verdict := m.Describe(currency), pair.Label(m.Verdict)
				if weighted := m.DescribeWeighted(); weighted != "" {
					verdict += " (" + weighted + ")"
				}
				fmt.Fprintf(w, "\t%s\t%s\t%s\t%s\n", m.Label, values[0], values[1], verdict)
			}
		}
		fmt.Fprintln(w)
		writePhases(w, pair)
	}
	return w.Flush()
}

// writePhases writes a table with a row for each side that served in a phase.
func writePhases(w *tabwriter.Writer, pair compare.Pair) {
	rows, omitted := pair.PhaseRows()
	if len(rows) == 0 {
		return
	}
	fmt.Fprint(w, "\tPhase\tFrom\tServed by")
	for _, measure := range compare.PhaseMeasures {
		fmt.Fprint(w, "\t", measure.Label)
	}
	fmt.Fprintln(w, "\t")
	for _, row := range rows {
		var label, since, verdict string
		if row.IsFirst {
			label, since = row.Label, row.Since.Format(time.DateTime)
		}
		if row.Worse != "" {
			verdict = "worse in: " + row.Worse
		}
		fmt.Fprintf(w, "\t%s\t%s\t%.40q\t%s\t%s\n", label, since, row.Side.Value, strings.Join(row.Cells, "\t"), verdict)
	}
	if omitted > 0 {
		fmt.Fprintf(w, "  To see %s, add -o json.\n", strutil.Count(omitted, "more phase"))
	}
	fmt.Fprintln(w)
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
