/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package export converts the exchanges of an inference table to the formats that other tools read.
package export

import (
	"context"
	"iter"
	"os"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const reasonRedirected = "redirected"

// Exporter exports the exchanges that match a filter. It has one method for each format.
type Exporter struct {
	Querier table.Querier
	Filter  table.Filter
	// Select optionally replaces Querier.Select for the exchanges to export, and may limit and reorder them. Unless they
	// come newest first, an earlier turn of a conversation can get a chat of its own.
	Select func(table.Query) iter.Seq2[*table.Exchange, error]
	// IsOnePerRequest says that Select yields only one hop of each request, which must then not be skipped for another.
	IsOnePerRequest bool
	// IsSelected reports whether Select yields an exchange that matches Filter, so that no hop is skipped for one that is
	// not exported. It gets only [table.ShortColumns]. Nil means that Select yields all.
	IsSelected func(*table.Exchange) bool
	// Progress is called once for each exchange that has been read. It may be nil.
	Progress func()
	// Prices is the price list for the cost column of a spreadsheet. If it is nil, that column is omitted.
	Prices *usage.Prices
}

// Write writes the export to out. format must be "chats", "csv", "evals", "rows" or "xlsx". options applies
// only to "rows".
func (e *Exporter) Write(ctx context.Context, format string, out *os.File, options RowOptions) (*Summary, error) {
	switch format {
	case "chats":
		return e.WriteChats(ctx, out)
	case "csv":
		return e.WriteCSV(ctx, out)
	case "xlsx":
		return e.WriteWorkbook(ctx, out)
	case "evals":
		return e.WriteEvals(ctx, out)
	default:
		return e.WriteRows(ctx, out, options)
	}
}

// Summary says what an export has written, and what it has left out.
type Summary struct {
	// Records is the number of rows, conversations or test cases in the output.
	Records int
	// Exchanges is the number of exchanges from which the records were made.
	Exchanges int
	// Skipped counts the matching exchanges that are not in the output, by reason. A reason contains no payload.
	Skipped map[string]int
	// Notes are sentences about the output that the user should read. They can contain the names of features.
	Notes []string
	// Placeholders counts the records that have a placeholder or NULL where a value was redacted. Notes says so too.
	Placeholders int
	// Labels says how many ground truth labels matched a row. It is nil for an export without labels.
	Labels *LabelSummary
	// Unreadable lists the files of the table that could not be read, each once.
	Unreadable table.UnreadableFiles
}

func (s *Summary) skip(reason string, exchanges int) {
	if s.Skipped == nil {
		s.Skipped = make(map[string]int)
	}
	s.Skipped[reason] += exchanges
}

// HasSkippedForFormat reports whether an exchange was skipped for a reason that another format may not have.
func (s *Summary) HasSkippedForFormat() bool {
	for reason := range s.Skipped {
		switch reason {
		case table.DerivedSummary, table.KeptSummary, reasonRedirected, reasonRepeated:
		default:
			return true
		}
	}
	return false
}

func (s *Summary) notePlaceholders(recordNoun string) {
	if s.Placeholders > 0 {
		s.Notes = append(s.Notes, "A placeholder where a value was redacted: "+strutil.Count(s.Placeholders, recordNoun))
	}
}

func (e *Exporter) selectExchanges(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	if e.Select != nil {
		return e.Select(query)
	}
	return e.Querier.Select(ctx, query)
}

// read yields the result of a query, reports the progress, and adds unreadable files to the summary. It skips and
// counts derived exchanges, redirects, repeated hops, and the exchanges that only a condition has kept. Any error that it
// yields is the last element.
func (e *Exporter) read(ctx context.Context, query table.Query, summary *Summary) iter.Seq2[*table.Exchange, error] {
	exchanges := func(yield func(*table.Exchange, error) bool) {
		for x, err := range table.SkipUnreadable(e.selectExchanges(ctx, query), &summary.Unreadable) {
			if err == nil && e.Progress != nil {
				e.Progress()
			}
			if err == nil && x.DerivedFrom != "" {
				summary.skip(table.DerivedSummary, 1)
				continue
			}
			if err == nil && x.IsKeptByCondition() && e.Filter.SkipsKept() {
				summary.skip(table.KeptSummary, 1)
				continue
			}
			if err == nil && x.IsRedirect() {
				summary.skip(reasonRedirected, 1)
				continue
			}
			if !yield(x, err) || err != nil {
				return
			}
		}
	}
	if e.IsOnePerRequest {
		return exchanges
	}
	return e.withoutRepeats(ctx, exchanges, summary)
}
