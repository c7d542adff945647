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
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/terminal"
)

// countTimeout bounds the wait for the total in the summary line. Counting the matches of a text reads every body.
const countTimeout = 5 * time.Second

type findOptions struct {
	filter filterFlags
	from   location
	limit  int
	sort   string
	output string
}

func newFindCommand(backends Backends) *cobra.Command {
	var options findOptions
	command := &cobra.Command{
		Use:   "find [TEXT]",
		Short: "Search the exchanges in an inference table",
		Long: `Print the exchanges that match the filters and contain TEXT, newest first. The
text search is case-insensitive, and several arguments are searched as one phrase.

By default, the command queries a running sidenote dev or sidenote table. With
--from, it can also read a table's directory, including the exchanges that have
not been flushed yet.`,
		Example: `  # Find requests and responses that mention an invoice:
  sidenote find invoice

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
	options.from.addTo(command)
	command.Flags().IntVar(&options.limit, "limit", 50, "maximum `number` of exchanges to print, or 0 for all")
	command.Flags().StringVar(&options.sort, "sort", "",
		"`column` to sort by, or total_tokens. A minus sign puts the largest first: -duration_ms is the slowest first, "+
			"and -total_tokens the most tokens first. Exchanges without a value come last")
	command.Flags().StringVarP(&options.output, "output", "o", "",
		"output `format`. With json, each exchange is printed as one line with all its columns")
	return command
}

func (o *findOptions) run(command *cobra.Command, args []string, backends Backends) error {
	if o.output != "" && o.output != "json" {
		return fmt.Errorf("invalid --output %q: the only supported format is json", o.output)
	}
	if o.limit < 0 {
		return fmt.Errorf("invalid --limit %d: must be a positive number, or 0 for all", o.limit)
	}
	filter, err := o.filter.parse(args)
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
	printExchange := newTextPrinter(command.OutOrStdout(), filter.Text)
	if o.output == "json" {
		query.Projection = table.AllColumns
		printExchange = newJSONPrinter(command.OutOrStdout())
	}

	printed := 0
	var unreadableFiles []*table.UnreadableError
	for x, err := range source.Select(ctx, query) {
		if unreadable, isUnreadable := table.AsUnreadable(err); isUnreadable {
			unreadableFiles = append(unreadableFiles, unreadable)
			continue
		}
		if err != nil {
			return err
		}
		if err := printExchange(x); err != nil {
			return fmt.Errorf("print exchange: %w", err)
		}
		printed++
	}
	if len(unreadableFiles) > 0 {
		return unreadableFilesError(unreadableFiles)
	}

	summary, err := summarizeFind(ctx, source, query, printed)
	if err != nil {
		return err
	}
	// On stderr, so that a pipe gets only the exchanges.
	fmt.Fprintln(command.ErrOrStderr(), summary)
	return nil
}

// summarizeFind says how many of the matching exchanges were printed. It fails if a misspelled field matched nothing.
func summarizeFind(ctx context.Context, source *openedTable, query table.Query, printed int) (string, error) {
	switch text := query.Filter.Text; {
	case printed == 0 && strings.ContainsAny(text, "=<>"):
		return "No exchange contains this text. To filter by a column or attribute, use --where " + quoteCondition(text), nil
	case printed == 0:
		return "No exchange matches in " + source.name, table.CheckFields(ctx, source, query.Filter)
	case printed != query.Limit:
		return fmt.Sprintf("%d of %d exchanges in %s", printed, printed, source.name), nil
	}

	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()
	total, err := source.Count(ctx, query.Filter)
	if err != nil || len(total.Unreadable) > 0 {
		return fmt.Sprintf("First %d exchanges in %s (total unknown)", printed, source.name), nil
	}
	return fmt.Sprintf("%d of %d exchanges in %s", printed, total.Exchanges, source.name), nil
}

// quoteCondition keeps a shell from taking an operator for a redirection or for its history.
func quoteCondition(text string) string {
	if strings.ContainsAny(text, "<>!") {
		return "'" + text + "'"
	}
	return text
}

func newJSONPrinter(out io.Writer) func(*table.Exchange) error {
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	return func(x *table.Exchange) error { return encoder.Encode(x) }
}

// newTextPrinter prints a heading for each exchange, and excerpts of its input and output that show the searched text.
func newTextPrinter(out io.Writer, searchText string) func(*table.Exchange) error {
	pattern := regexp.MustCompile("(?i)" + regexp.QuoteMeta(strings.ToValidUTF8(searchText, "")))
	return func(x *table.Exchange) error {
		text := formatHeading(x) + "\n"
		if input := excerptAround(pattern, x.Input); input != "" {
			text += "  input     " + terminal.Preview(input) + "\n"
		}
		if output := excerptAround(pattern, x.Output); output != "" {
			text += "  output    " + terminal.Preview(output) + "\n"
		}
		_, err := io.WriteString(out, text)
		return err
	}
}

func formatHeading(x *table.Exchange) string {
	fields := []string{x.Time.Time().Local().Format(time.DateTime), formatOutcome(x)}
	for _, name := range slices.Compact([]string{x.Service, x.Model, x.Path}) {
		if name != "" {
			fields = append(fields, terminal.Preview(name))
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

// excerptAround returns one line of a text that begins shortly before the first match, if there is one.
func excerptAround(pattern *regexp.Regexp, text string) string {
	const contextBytes = 40
	if match := pattern.FindStringIndex(text); match != nil && match[0] > contextBytes {
		text = "…" + text[match[0]-contextBytes:]
	}
	return table.Excerpt(text)
}
