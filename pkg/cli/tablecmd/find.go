/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/outputflag"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/terminal"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// countTimeout bounds the wait for the total in the summary line. Counting the matches of a text reads every body.
const countTimeout = 5 * time.Second

const includeResentUsage = "also select the turns of a conversation that have the words only in their resent history"

type findOptions struct {
	filter filterFlags
	from   tableFlags
	limit  int
	sort   string
	output outputflag.Format

	includesResent bool
}

func newFindCommand(backends Backends) *cobra.Command {
	var options findOptions
	command := &cobra.Command{
		Use:   "find [WORD...]",
		Short: "Search the exchanges in an inference table",
		Long: `Print the exchanges that match the filters and contain all words, newest first,
with the words marked. Case and the order of the words do not matter. Quotes make
a phrase. Each exchange begins with an ID for sidenote show.

A chat resends its history with each turn. A word is shown at the turn that
introduced it, with the number of later turns that resent it. --limit counts the
printed exchanges, and the total in the last line counts all.

By default, the command queries a running sidenote dev or sidenote table. With
--from, it can also read a table's directory, including the exchanges that have
not been flushed yet.`,
		Example: `  # Find requests and responses that mention an invoice:
  sidenote find invoice

  # Find a phrase and a word in one exchange:
  sidenote find "out of stock" refund

  # List a team's failures in the last 24 hours:
  sidenote find --where team=risk --where failed=true --since 24h

  # List the ten slowest requests that did not succeed:
  sidenote find --where 'status!=200' --sort -duration_ms --limit 10

  # Search a directory that sidenote dev --save has written:
  sidenote find --from my-table invoice

  # Print complete exchanges as JSON lines:
  sidenote find --where service=my-model --limit 0 -o json | jq .output`,
		RunE: func(command *cobra.Command, args []string) error {
			return withRemedy(options.run(command, args, backends))
		},
	}
	options.filter.addTo(command)
	options.from.addTo(command, backends.Cluster)
	command.Flags().IntVar(&options.limit, "limit", 50, "maximum `number` of exchanges to print, or 0 for all")
	command.Flags().StringVar(&options.sort, "sort", "",
		"`column` to sort by, or total_tokens. A minus sign puts the largest first: -duration_ms is the slowest first, "+
			"and -total_tokens the most tokens first. Exchanges without a value come last")
	command.Flags().BoolVar(&options.includesResent, "include-resent", false, includeResentUsage)
	options.output.AddTo(command,
		"each exchange is printed as one line with all its columns, "+
			"and for a search with the fields snippets and resent")
	return command
}

func (o *findOptions) run(command *cobra.Command, args []string, backends Backends) error {
	if o.limit < 0 {
		return fmt.Errorf("invalid --limit %d: must be a positive number, or 0 for all", o.limit)
	}
	filter, err := o.filter.parseSearch(args)
	if err != nil {
		return err
	}
	sort, err := table.ParseSort(o.sort)
	if err != nil {
		return fmt.Errorf("invalid --sort: %w", err)
	}

	ctx := command.Context()
	source, err := o.from.open(ctx, backends, command.ErrOrStderr())
	if err != nil {
		return err
	}
	defer source.close()

	query := table.Query{Filter: filter, Sort: sort, Limit: o.limit, Projection: table.WithoutBodies}
	printHit := newTextPrinter(command.OutOrStdout(), sort)
	if o.output.IsJSON() {
		query.Projection = table.AllColumns
		printHit = newJSONPrinter(command.OutOrStdout())
	}

	printed, resent := 0, 0
	var unreadableFiles []*table.UnreadableError
	for hit, err := range source.Search(ctx, table.SearchQuery{Query: query, IncludeResent: o.includesResent}) {
		if unreadable, isUnreadable := table.AsUnreadable(err); isUnreadable {
			unreadableFiles = append(unreadableFiles, unreadable)
			continue
		}
		if err != nil {
			return err
		}
		if err := printHit(hit); err != nil {
			return fmt.Errorf("print exchange: %w", err)
		}
		printed++
		resent += hit.Resent
	}
	if len(unreadableFiles) > 0 {
		return unreadableFilesError(unreadableFiles)
	}

	summary, err := summarizeFind(ctx, source, query, printed, resent)
	if err != nil {
		return err
	}
	// On stderr, so that a pipe gets only the exchanges.
	fmt.Fprintln(command.ErrOrStderr(), summary)
	return nil
}

// summarizeFind says how many of the matching exchanges were printed, and how many resend the words of those. It fails
// if a misspelled field matched nothing.
func summarizeFind(ctx context.Context, source *openedTable, query table.Query, printed, resent int) (string, error) {
	switch text := query.Filter.Search; {
	case printed == 0 && strings.ContainsAny(text, "=<>"):
		return "No exchange contains this text. To filter by a column or attribute, use --where " + quoteCondition(text), nil
	case printed == 0:
		return "No exchange matches in " + source.name, table.CheckFields(ctx, source, query.Filter)
	}

	var note string
	if resent > 0 {
		note = fmt.Sprintf(". Add --include-resent to see %s too", strutil.Count(resent, "later turn"))
	}
	total := table.Count{Exchanges: printed + resent}
	if printed == query.Limit {
		ctx, cancel := context.WithTimeout(ctx, countTimeout)
		defer cancel()
		var err error
		if total, err = source.Count(ctx, query.Filter); err != nil || len(total.Unreadable) > 0 {
			return fmt.Sprintf("First %s in %s (total unknown)%s", countExchanges(printed), source.name, note), nil
		}
	}
	return fmt.Sprintf("%d of %s in %s%s", printed, countExchanges(total.Exchanges), source.name, note), nil
}

func countExchanges(count int) string {
	return strutil.Count(count, "exchange")
}

// quoteCondition keeps a shell from taking an operator for a redirection or for its history.
func quoteCondition(text string) string {
	if strings.ContainsAny(text, "<>!") {
		return "'" + text + "'"
	}
	return text
}

func newJSONPrinter(out io.Writer) func(table.Hit) error {
	type line struct {
		*table.Exchange
		Snippets []table.Snippet `json:"snippets,omitempty"`
		Resent   int             `json:"resent,omitempty"`
	}
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	return func(hit table.Hit) error {
		return encoder.Encode(line{Exchange: hit.Exchange, Snippets: hit.Snippets, Resent: hit.Resent})
	}
}

func newTextPrinter(out io.Writer, sort table.Sort) func(table.Hit) error {
	return func(hit table.Hit) error {
		return printWithHeading(out, hit.Exchange, formatHit(hit, sort))
	}
}

// printWithHeading prints the description of an exchange.
// On a terminal, its first line is bold, or red for a failure.
func printWithHeading(out io.Writer, x *table.Exchange, text string) error {
	style := terminal.Bold
	if x.HasFailed() {
		style = terminal.Red
	}
	heading, details, _ := strings.Cut(text, "\n")
	return terminal.WriteSection(out, style, heading, details)
}

// formatHit returns a heading, and a line each for the input, the snippets and the output.
func formatHit(hit table.Hit, sort table.Sort) string {
	x := hit.Exchange
	heading := formatHeading(x)
	if isInHeading := slices.Contains([]string{"", "time", "duration_ms", "status"}, sort.By); !isInHeading {
		heading += "  " + strutil.Preview(sort.Describe(x))
	}
	if hit.Resent > 0 {
		heading += "  (resent in " + strutil.Count(hit.Resent, "later turn") + ")"
	}

	var inputs, others, outputs []string
	for _, snippet := range hit.Snippets {
		line := formatField(snippet.Place, markSnippet(snippet))
		switch snippet.Place {
		case "input":
			inputs = append(inputs, line)
		case "output":
			outputs = append(outputs, line)
		default:
			others = append(others, line)
		}
	}
	if input := table.Excerpt(x.Input); input != "" && inputs == nil {
		inputs = []string{formatField("input", strutil.Preview(input))}
	}
	if output := table.Excerpt(x.Output); output != "" && outputs == nil {
		outputs = []string{formatField("output", strutil.Preview(output))}
	}
	return heading + "\n" + strings.Join(slices.Concat(inputs, others, outputs), "")
}

func formatField(name, text string) string {
	return fmt.Sprintf("  %-11s  %s\n", name, text)
}

// markSnippet uses guillemets instead of colors, which a pipe or a log would lose.
func markSnippet(snippet table.Snippet) string {
	var marked strings.Builder
	position := 0
	for _, mark := range snippet.Marks {
		// The marks come from a server.
		if position <= mark.Start && mark.Start <= mark.End && mark.End <= len(snippet.Text) {
			marked.WriteString(snippet.Text[position:mark.Start] + "«" + snippet.Text[mark.Start:mark.End] + "»")
			position = mark.End
		}
	}
	return marked.String() + snippet.Text[position:]
}

func formatHeading(x *table.Exchange) string {
	fields := []string{shortID(x), x.Time.Time().Local().Format(time.DateTime), formatOutcome(x)}
	for _, name := range slices.Compact([]string{x.Service, x.Model, x.Path}) {
		if name != "" {
			fields = append(fields, strutil.Preview(name))
		}
	}
	return strings.Join(fields, "  ")
}

func formatOutcome(x *table.Exchange) string {
	var outcome string
	switch {
	case x.Failed == nil:
		outcome = "pending"
	case *x.Failed && x.Status/100 == 2:
		outcome = strconv.FormatInt(x.Status, 10) + " broken"
	case x.Status != 0:
		outcome = strconv.FormatInt(x.Status, 10)
	case *x.Failed: // KServe's logger reports no status.
		outcome = "failed"
	default:
		outcome = "ok"
	}
	if x.DurationMS != nil {
		outcome += fmt.Sprintf(" in %d ms", *x.DurationMS)
	}
	return outcome
}
