/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package show implements "sidenote show", which prints one exchange.
package show

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
	"uuid"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/internal/printer"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
	"github.com/sidenote-dev/sidenote/pkg/internal/outputflag"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

type showOptions struct {
	from   tableclient.Flags
	output outputflag.Format
}

// NewCommand returns the command "show".
func NewCommand(backends tableclient.Backends) *cobra.Command {
	var options showOptions
	command := &cobra.Command{
		Use:   "show ID",
		Short: "Print one request and its response in full",
		Long: `Print the columns of one request, with its complete body and response.

ID is the first word that find prints for a request. It can also be a
correlation, request, response or trace ID, if only one request has it.`,
		Example: `  # Print the request that has a client's request ID:
  sidenote show my-request-17

  # Print only its request body:
  sidenote show my-request-17 -o json | jq -r .request`,
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(command *cobra.Command, args []string) error {
			return tableclient.WithRemedy(options.run(command, strings.TrimSpace(args[0]), backends))
		},
	}
	options.from.AddTo(command, backends.Cluster)
	options.output.AddTo(command,
		"the request is printed as one line with all its columns")
	return command
}

func (o *showOptions) run(command *cobra.Command, id string, backends tableclient.Backends) error {
	if id == "" {
		return errors.New("invalid ID: must not be blank: copy one from sidenote find")
	}

	ctx := command.Context()
	source, err := o.from.Open(ctx, backends, command.ErrOrStderr())
	if err != nil {
		return err
	}
	defer source.Close()

	lookup := exchangeLookup{source: source}
	x, err := lookup.find(ctx, id)
	if err != nil {
		return err
	}
	if o.output.IsJSON() {
		err = printer.NewJSON(command.OutOrStdout())(table.Hit{Exchange: x})
	} else {
		err = printExchange(command.OutOrStdout(), x)
	}
	if err != nil {
		return fmt.Errorf("print request: %w", err)
	}
	return tableclient.UnreadableFilesError(lookup.unreadable)
}

// exchangeLookup finds an exchange by an ID, and collects the files that it had to skip.
type exchangeLookup struct {
	source     *tableclient.Table
	unreadable table.UnreadableFiles
}

// find returns the exchange with an ID. It fails if none or several match.
func (l *exchangeLookup) find(ctx context.Context, id string) (*table.Exchange, error) {
	query := table.Query{Projection: table.AllColumns, WithScores: true}
	matches, err := table.FindByShortID(ctx, l.source, query, id, &l.unreadable)
	if len(matches) > 1 {
		return nil, fmt.Errorf("several requests have the ID %q: print them with sidenote find --where time=%s -o json",
			id, matches[0].Time.Time().Format(time.RFC3339Nano))
	}
	if err == nil && len(matches) == 0 {
		matches, err = l.findByUUIDTime(ctx, query, id)
	}
	if err == nil && len(matches) == 0 {
		query.Filter = query.Filter.With("id", id)
		matches, err = l.firstTwo(ctx, query)
	}
	switch {
	case err != nil:
		return nil, err
	case len(matches) == 1:
		return matches[0], nil
	case len(matches) > 1:
		return nil, fmt.Errorf("several requests have the ID %q: list their own IDs with sidenote find --where id=%s",
			id, id)
	case len(l.unreadable) > 0:
		return nil, fmt.Errorf("no readable request has the ID %q: %w", id, tableclient.UnreadableFilesError(l.unreadable))
	default:
		return nil, fmt.Errorf("no request in %s has the ID %q: "+
			"use the first word that sidenote find prints for a request, from the same table", l.source.Name, id)
	}
}

// findByUUIDTime looks for a sidecar's correlation ID around the time in that ID, which is a UUID of version 7. That
// skips almost all files. An empty result proves nothing, because the ID's format is no promise.
func (l *exchangeLookup) findByUUIDTime(ctx context.Context, query table.Query, id string) ([]*table.Exchange, error) {
	const (
		margin  = time.Minute
		maxYear = 9999 // RFC 3339 has four digits.
	)
	parsed, err := uuid.Parse(id)
	// RFC 9562, section 5.7: the first 48 bits are Unix milliseconds, and the next four are the version.
	at := time.UnixMilli(int64(binary.BigEndian.Uint64(parsed[:]) >> 16))
	if hasTime := err == nil && parsed[6]>>4 == 7 && at.Year() < maxYear; !hasTime {
		return nil, nil
	}
	query.Filter = query.Filter.With(table.CorrelationIDColumn.Name, id)
	query.Filter.Since, query.Filter.Until = at.Add(-margin), at.Add(margin)
	matches, err := l.firstTwo(ctx, query)
	// A client of KServe's logger can choose the ID, and reuse it at any time.
	if slices.ContainsFunc(matches, func(x *table.Exchange) bool { return x.AgentInstance == "" }) {
		return nil, nil
	}
	return matches, err
}

// firstTwo returns up to two results, which is enough to tell whether an ID is ambiguous.
func (l *exchangeLookup) firstTwo(ctx context.Context, query table.Query) ([]*table.Exchange, error) {
	query.Limit = 2
	l.unreadable = nil
	var matches []*table.Exchange
	for x, err := range table.SkipUnreadable(l.source.Select(ctx, query), &l.unreadable) {
		if err != nil {
			return nil, err
		}
		matches = append(matches, x)
	}
	return matches, nil
}

// printExchange prints a heading, a line for each short value, and then the texts and bodies.
func printExchange(out io.Writer, x *table.Exchange) error {
	var text strings.Builder
	addValue := func(name, value string) {
		fmt.Fprintf(&text, "  %-20s  %s\n", strutil.Preview(name), strings.ReplaceAll(value, "\n", `\n`))
	}
	addValue(table.TimeColumn.Name, format.ExactTime(x.Time.Time().Local()))
	for _, column := range table.Columns {
		if column.IsShort() && column != table.MetadataColumn && column != table.TimeColumn {
			value, isSet := column.Get(x)
			if isDefault := column.HasDefault && value == column.Default; isSet && !isDefault {
				addValue(column.Name, column.Format(value))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(x.Metadata)) {
		addValue(table.MetadataField(name), x.Metadata[name])
	}
	for _, score := range x.Scores {
		addValue(table.ScorePrefix+score.Name, formatScore(score))
	}

	for _, section := range []struct{ name, content string }{
		{"warning", table.ExplainUnsplit(x.Unsplit)},
		{"input", x.Input},
		{"reasoning", x.Reasoning},
		{"output", x.Output},
		{"request", formatBody(x.RequestBody(), x.Request)},
		{"response", formatBody(x.ResponseBody(), x.Response)},
	} {
		// The indentation keeps a payload from imitating a section.
		if section.content != "" {
			fmt.Fprintf(&text, "\n%s:\n  %s\n", section.name, strings.ReplaceAll(section.content, "\n", "\n  "))
		}
	}
	return printer.PrintWithHeading(out, x, printer.FormatHeading(x)+"\n"+text.String())
}

// formatScore returns a line such as: 0 wrong (human, id ui): The address is outdated.
func formatScore(score table.Score) string {
	origin := "id " + score.ID
	if score.Source != "" {
		origin = string(score.Source) + ", " + origin
	}
	text := score.FormatResult() + " (" + origin + ")"
	if score.Explanation != "" {
		text += ": " + score.Explanation
	}
	return text
}

// formatBody formats a body. text is its text column, which is empty for binary data.
func formatBody(body payload.Body, text string) string {
	// maxIndentedBytes is the largest body to pretty-print, because indenting deeply nested JSON multiplies its size.
	const maxIndentedBytes = 8 << 10

	size := strutil.Count(len(body.Data), "byte")
	switch {
	case text == "" && len(body.Data) > 0:
		return fmt.Sprintf("(%s of binary data, which -o json prints as base64)", size)
	case text != "" && body.IsProtobuf():
		return fmt.Sprintf("(%s of protobuf, which -o json prints)", size)
	}
	var indented bytes.Buffer
	if len(text) <= maxIndentedBytes && json.Indent(&indented, []byte(text), "", "  ") == nil {
		text = indented.String()
	}
	return strings.TrimRight(text, "\n")
}
