/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package usage implements "sidenote usage", which reports requests, tokens and cost.
package usage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/filterflag"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/pricesflag"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/outputflag"
	"github.com/sidenote-dev/sidenote/pkg/internal/progress"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

type usageOptions struct {
	filter  filterflag.Flags
	from    tableclient.Flags
	query   usage.Query
	output  outputflag.Format
	compare compareFlags
}

// NewCommand returns the command "usage".
func NewCommand(backends tableclient.Backends) *cobra.Command {
	var options usageOptions
	command := &cobra.Command{
		Use:   "usage [CONDITION | WORD]...",
		Short: "Report requests, tokens, latency and cost",
		Long: `Report requests, token usage, latency and cost, grouped by columns or attributes.
Conditions and words select the requests, as in sidenote find. Latency is the
median and the 95th percentile of the requests that did not fail.

A dash is an unknown value, and ~ marks an estimate from sampling weights.
Warnings on stderr say which requests are missing.

If several services have logged a request, such as a gateway and its model, each
service gets its own rows, and there is no total. To get a total, use --without to
exclude the service that you do not bill. A report has at most 50,000 rows.`,
		Example: `  # Tokens and cost per team, model and day:
  sidenote usage --by team,model --step day --since 30d

  # Count the requests in which a user asked for a refund, or a tool was called:
  sidenote usage input:refund
  sidenote usage tool=issue_refund

  # Bill the model behind a gateway, and the gateway only for its other models:
  sidenote usage --by team --without service=gateway,model=llama

  # One month as a spreadsheet:
  sidenote usage --by team --since 2026-11-01 --until 2026-12-01 --time-zone UTC -o csv

  # Exit with 1 if a canary fails more often or is slower:
  sidenote usage --since 15m --compare=shop-00001,shop-00002 --fail-if-worse`,
		RunE: func(command *cobra.Command, args []string) error {
			return tableclient.WithRemedy(options.run(command, args, backends))
		},
	}
	options.filter.AddTo(command)
	options.filter.AddKeyFlag()
	options.from.AddTo(command, backends.Cluster)
	flags := command.Flags()
	flags.StringSliceVar(&options.query.By, "by", []string{"model"},
		"`columns` or metadata attributes to group by, such as team,model")
	flags.StringVar((*string)(&options.query.Step), "step", "",
		"also group by `period`: day, month, or a duration such as 1h")
	flags.StringVar(&options.query.TimeZone, "time-zone", "",
		"time `zone` of days, months, --since and --until, such as UTC or Europe/Berlin. By default the local one")
	flags.StringArrayVar(&options.filter.Without, "without", nil,
		"leave out the requests that meet all these `conditions`, such as service=gateway,model=llama for a hop that is "+
			"not billed. Can be repeated")
	pricesflag.AddTo(command, &options.query.Prices,
		"YAML `file` with the prices of models. By default, the prices of the table server are used")
	options.output.AllowsCSV = true
	options.output.AddTo(command, "the report is printed as one object")
	options.compare.addTo(command)
	return command
}

func (o *usageOptions) run(command *cobra.Command, args []string, backends tableclient.Backends) error {
	err := cmp.Or(o.compare.validate(), o.chooseZone())
	if err != nil {
		return err
	}
	if o.query.Filter, err = o.filter.ParseSearch(args); err != nil {
		return err
	}
	o.query.Filter.Engine, o.query.SeparatesEmptyBodies = table.EngineAuto, true

	ctx, stdout, stderr := command.Context(), command.OutOrStdout(), command.ErrOrStderr()
	source, err := o.from.OpenFor(ctx, backends, stderr, &o.query.Filter)
	if err != nil {
		return err
	}
	defer source.Close()
	source.WarnOfPseudonyms(ctx, stderr, o.query.Filter)
	requested := o.query.Filter // completeQuery may shorten the period to begin at the first match.
	if err := o.completeQuery(ctx, source); err != nil {
		return err
	}
	if command.Flags().Changed("compare") || o.compare.failIfWorse {
		return o.runComparison(command, args, source, requested)
	}

	stopSpinner := progress.StartSpinner("Summing up")
	report, err := usage.NewReport(ctx, source, o.query)
	if err == nil {
		report.UnsearchedWarning, err = table.DescribeUnsearched(ctx, source, requested)
	}
	stopSpinner()
	if err != nil {
		return err
	}
	if err := report.CheckFields(ctx, source); err != nil {
		return err
	}
	switch {
	case o.output.IsCSV():
		err = report.WriteCSV(stdout)
	case o.output.IsJSON():
		err = report.WriteJSON(stdout)
	case len(report.Rows) > 0:
		err = writeText(stdout, report)
	}
	if err != nil {
		return fmt.Errorf("print report: %w", err)
	}

	if len(report.Rows) == 0 {
		fmt.Fprintf(stderr, "No request matches in %s.%s\n", source.Name, o.query.Filter.ExplainEmpty())
		if note := report.LeftOutNote(); note != "" {
			fmt.Fprintln(stderr, note)
		}
	} else if report.Prices == nil {
		fmt.Fprintln(stderr, "To see costs, set --prices here or on the table server.")
	}
	if len(report.Rows) > 0 && report.Filter.Since.IsZero() && report.Filter.Until.IsZero() {
		fmt.Fprintln(stderr, "The report covers all stored days. To choose a period, set --since and --until.")
	}
	printWarnings(stderr, report)
	o.printHopChoices(command, report, args)
	return tableclient.UnreadableFilesError(report.Unreadable)
}

// chooseZone gives the filter and the query the same time zone. With --step, the zone must have a name such as
// Europe/Berlin, which the server needs to divide the period into intervals.
func (o *usageOptions) chooseZone() (err error) {
	o.filter.ShowsTimes = true
	o.filter.Zone = time.Local
	if name := o.query.TimeZone; name != "" {
		if o.filter.Zone, err = time.LoadLocation(name); err != nil {
			return fmt.Errorf("invalid --time-zone %q: must be a name such as UTC or Europe/Berlin", name)
		}
	}
	o.query.TimeZone = filterflag.ZoneName(o.filter.Zone)
	if o.query.TimeZone == "" && o.query.Step != "" {
		return errors.New("--step needs the name of the local time zone: set --time-zone, such as Europe/Berlin")
	}
	return nil
}

func printWarnings(stderr io.Writer, report *usage.Report) {
	if note := report.EngineNote(); note != "" {
		fmt.Fprintln(stderr, note)
	}
	for _, warning := range report.Warnings() {
		fmt.Fprintln(stderr, "Warning:", warning)
	}
}

// printHopChoices prints the user's command once for each hop at which the requests can be counted.
func (o *usageOptions) printHopChoices(command *cobra.Command, report *usage.Report, args []string) {
	for _, choice := range report.HopChoices() {
		words := slices.Concat(args, o.from.Given(func(string) bool { return true }))
		for _, exclusion := range choice.Exclusions {
			words = append(words, "--without", exclusion.String())
		}
		for i, word := range words {
			words[i] = strutil.ShellWord(word)
		}
		command.PrintErrf("To count at the %s service:\n  %s %s\n", choice.Name, command.CommandPath(), strings.Join(words, " "))
	}
}

// completeQuery fills in what the flags left unset. Prices default to the server's prices. With --step, the period
// defaults to the time from the first matching request until now.
func (o *usageOptions) completeQuery(ctx context.Context, source *tableclient.Table) (err error) {
	if o.query.Prices == nil {
		if o.query.Prices, err = source.Prices(ctx); err != nil {
			return fmt.Errorf("get the server's prices: %w", err)
		}
	}
	if o.query.Step == "" {
		return nil
	}
	filter := &o.query.Filter
	filter.Until = cmp.Or(filter.Until, time.Now())
	if !filter.Since.IsZero() {
		return nil
	}
	first, err := usage.FindFirstRequest(ctx, source, *filter)
	filter.Since = cmp.Or(first, filter.Until)
	return err
}
