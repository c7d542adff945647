/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package find implements "sidenote find", which searches a table.
package find

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/export"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/filterflag"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/internal/printer"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/outputflag"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/internal/terminal"
)

// countTimeout bounds the wait for the total in the summary line. Counting the matches of a text reads every body.
const countTimeout = 5 * time.Second

type findOptions struct {
	filter filterflag.Flags
	from   tableclient.Flags
	limit  int
	sort   string
	output outputflag.Format

	includesResent bool
}

// NewCommand returns the command "find".
func NewCommand(backends tableclient.Backends) *cobra.Command {
	var options findOptions
	command := &cobra.Command{
		Use:   "find [CONDITION | WORD]...",
		Short: "Search the logged requests",
		Long: `Search the logged requests and responses, and print the matches, newest first. A
match meets the conditions, such as team=risk, and contains all words, in any case
and order. Put a phrase in quotes. To accept several values, repeat the field, as
in team=risk team=search. To see a match in full, pass the ID at the start of its
line to sidenote show.

A chat resends its history with each turn. Only the turn that introduced a word is
printed, with the number of later turns that resent it. Those later turns count
toward the total in the last line, but not toward --limit.`,
		Example: `  # Find requests and responses that mention an invoice:
  sidenote find invoice

  # Find a phrase and a word in one request:
  sidenote find "out of stock" refund

  # Find what users asked and the model answered, and the calls of a tool:
  sidenote find input:refund output:"not sure"
  sidenote find tool=issue_refund

  # List a team's failures in the last 24 hours:
  sidenote find team=risk failed=true --since 24h

  # List the ten slowest requests that did not succeed:
  sidenote find 'status!=200' --sort -duration_ms --limit 10

  # Search a directory that sidenote dev --save has written:
  sidenote find --from my-table invoice

  # Open the failures in a spreadsheet:
  sidenote find failed=true -o xlsx > failures.xlsx

  # Print complete requests as JSON lines:
  sidenote find --where service=my-model -o json | jq .output`,
		RunE: func(command *cobra.Command, args []string) error {
			return tableclient.WithRemedy(options.run(command, args, backends))
		},
	}
	options.filter.AddTo(command)
	options.filter.AddKeyFlag()
	options.from.AddTo(command, backends.Cluster)
	command.Flags().IntVar(&options.limit, "limit", 50, "maximum `number` of requests to print, or 0 for all")
	command.Flags().StringVar(&options.sort, "sort", "",
		"`column` to sort by, or total_tokens. A minus sign puts the largest first: -duration_ms is the slowest first, "+
			"and -total_tokens the most tokens first. Requests without a value come last")
	command.Flags().BoolVar(&options.includesResent, "include-resent", false, filterflag.IncludeResentUsage)
	options.output.AllowsWorkbook = true
	options.output.AddTo(command,
		"each request is printed as one line with all its columns, "+
			"and for a search with the field snippets. "+
			"With xlsx or csv, each match is a row with the columns of the web UI's list. "+
			"All three include resent turns, and --limit defaults to 0")
	return command
}

func (o *findOptions) run(command *cobra.Command, args []string, backends tableclient.Backends) error {
	if o.limit < 0 {
		return fmt.Errorf("invalid --limit %d: must be a positive number, or 0 for all", o.limit)
	}
	isSpreadsheet := o.output.IsCSV() || o.output.IsWorkbook()
	isText := !o.output.IsJSON() && !isSpreadsheet
	if !isText && !command.Flags().Changed("limit") {
		o.limit = 0
	}
	o.filter.ShowsTimes = isText
	filter, err := o.filter.ParseSearch(args)
	if err != nil {
		return err
	}
	sort, err := table.ParseSort(o.sort)
	if err != nil {
		return fmt.Errorf("invalid --sort: %w", err)
	}

	ctx := command.Context()
	source, err := o.from.OpenFor(ctx, backends, command.ErrOrStderr(), &filter)
	if err != nil {
		return err
	}
	defer source.Close()

	query := table.Query{Filter: filter, Sort: sort, Limit: o.limit, Projection: table.WithoutBodies, WithScores: true}
	if isSpreadsheet {
		return o.printSpreadsheet(command, source, query)
	}
	printHit := printer.NewText(command.OutOrStdout(), sort)
	if o.output.IsJSON() {
		query.Projection = table.AllColumns
		printHit = printer.NewJSON(command.OutOrStdout())
	}

	printed, resent := 0, 0
	var unreadableFiles table.UnreadableFiles
	hits := source.Search(ctx, table.SearchQuery{Query: query, IncludeResent: o.includesResent || !isText})
	for hit, err := range table.SkipUnreadable(hits, &unreadableFiles) {
		if err != nil {
			return err
		}
		if err := printHit(hit); err != nil {
			return fmt.Errorf("print request: %w", err)
		}
		printed++
		resent += hit.Resent
	}
	if len(unreadableFiles) > 0 {
		return tableclient.UnreadableFilesError(unreadableFiles)
	}

	return printSummary(command, source, query, printed, resent)
}

// printSummary prints to stderr, so that a pipe gets only the exchanges.
func printSummary(command *cobra.Command, source *tableclient.Table, query table.Query, printed, resent int) error {
	ctx, stderr := command.Context(), command.ErrOrStderr()
	fmt.Fprintln(stderr, summarizeFind(ctx, source, query, printed, resent))
	source.WarnOfPseudonyms(ctx, stderr, query.Filter)
	return tableclient.WarnOfUnsearched(ctx, stderr, source, query.Filter)
}

// printSpreadsheet prints the file that the web UI downloads.
func (o *findOptions) printSpreadsheet(command *cobra.Command, source *tableclient.Table, query table.Query) error {
	ctx := command.Context()
	prices, err := source.Prices(ctx)
	if err != nil {
		return fmt.Errorf("get the prices: %w", err)
	}
	exporter := export.Exporter{Querier: source, Filter: query.Filter, Prices: prices}
	exporter.Select = func(columns table.Query) iter.Seq2[*table.Exchange, error] {
		columns.Sort, columns.Limit = query.Sort, query.Limit
		return source.Select(ctx, columns)
	}
	write, out := exporter.WriteCSV, command.OutOrStdout()
	if o.output.IsWorkbook() {
		raw, isSafe := terminal.Binary(out)
		if !isSafe {
			return errors.New("a terminal cannot show a workbook: add > requests.xlsx to the command")
		}
		write, out = exporter.WriteWorkbook, raw
	}
	summary, err := write(ctx, out)
	if err != nil {
		return err
	}
	for _, note := range summary.Notes {
		fmt.Fprintln(command.ErrOrStderr(), note)
	}
	if len(summary.Unreadable) > 0 {
		return tableclient.UnreadableFilesError(summary.Unreadable)
	}
	return printSummary(command, source, query, summary.Records, 0)
}

// summarizeFind says how many matches were printed, and how many later turns only resend the matching text.
func summarizeFind(ctx context.Context, source *tableclient.Table, query table.Query, printed, resent int) string {
	if printed == 0 {
		return "No request matches in " + source.Name + "." + query.Filter.ExplainEmpty()
	}

	var note string
	if resent > 0 {
		note = fmt.Sprintf(". Add --include-resent to see %s too", strutil.Count(resent, "later turn"))
	}
	total := table.Total{Exchanges: printed + resent}
	if printed == query.Limit {
		ctx, cancel := context.WithTimeout(ctx, countTimeout)
		defer cancel()
		var err error
		if total, err = table.Count(ctx, source, query.Filter); err != nil || len(total.Unreadable) > 0 {
			return fmt.Sprintf("First %s in %s (total unknown)%s", strutil.Count(printed, "request"), source.Name, note)
		}
	}
	matches := strutil.Count(total.Exchanges, "request")
	return fmt.Sprintf("%s of %s in %s%s", format.Count(printed), matches, source.Name, note)
}
