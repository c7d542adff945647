/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/export"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/readlog"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// The limits of a download of the list.
const (
	maxDownloadRows = readlog.MaxNamedRows
	// maxExportBytes limits the total of the bytes that a download reads and writes, and thus its temporary files.
	maxExportBytes = 1 << 30
	// downloadMemory is the memory that is reserved for an export's buffers, such as a Parquet row group.
	downloadMemory  = 64 << 20
	downloadTimeout = 5 * time.Minute
)

// downloadFormat is a format of [export.Exporter.Write]. FileName lacks the extension.
type downloadFormat struct {
	Name, FileName, Extension, Label, Description string
}

var downloadFormats = []downloadFormat{
	{"xlsx", "requests", ".xlsx", "Spreadsheet", "Each request, with the columns of this list. Times are in UTC"},
	{"csv", "requests", ".csv", "CSV",
		"The same columns, but it alters texts: each is one line, and an apostrophe precedes what looks like a formula"},
	{"evals", "evals", ".jsonl", "Test cases", "Each chat request with its answer and scores"},
	{"chats", "chats", ".jsonl", "Chats",
		"Conversations for training, without failed or unfinished answers. A text search selects conversations: " +
			"their other turns are added if they meet the other conditions, and their answers have the weight 1 too"},
	{"rows", "rows", ".parquet", "Rows", "The features, outputs and attributes of one predictive model"},
}

// handleListDownload exports the listed requests as a file. It writes a temporary file first, so that a failure yields
// an error page, and Content-Length lets the browser detect a broken download.
func (s *queryPages) handleListDownload(w http.ResponseWriter, r *site.Request) error {
	i := slices.IndexFunc(downloadFormats, func(f downloadFormat) bool { return f.Name == r.PathValue("format") })
	if i < 0 {
		return fmt.Errorf("format %w", table.ErrNotFound)
	}
	chosen := downloadFormats[i]
	// A list omits the rows that arrive while the user reads it, and so does its download.
	asOf, err := r.KeyParameter(asOfParameter)
	if err != nil {
		return err
	}
	r = endingAt(*r, asOf)
	ctx, cancel := context.WithTimeout(r.Context(), downloadTimeout)
	defer cancel()
	if err := membudget.Reserve(ctx, downloadMemory); err != nil {
		return err
	}
	file, err := os.CreateTemp("", ".sidenote-*.tmp")
	if err != nil {
		return fmt.Errorf("create a temporary file: %w", err)
	}
	// Unlink the file now, so that no payload survives a kill. Windows needs the deferred Remove after Close.
	os.Remove(file.Name())
	defer os.Remove(file.Name())
	defer file.Close()

	exporter, err := s.newExporter(ctx, r, chosen)
	if err != nil {
		return fmt.Errorf("nothing was downloaded: %w", err)
	}
	rows, selectRows := 0, exporter.Select
	exporter.Progress = func() { rows++ }
	exporter.Select = func(query table.Query) iter.Seq2[*table.Exchange, error] {
		return limitBytes(selectRows(query), file)
	}
	release := readlog.Hold(ctx)
	summary, err := exporter.Write(ctx, chosen.Name, file, export.RowOptions{})
	if err == nil {
		err = checkDownload(summary, chosen, r.Filter.Filter)
	}
	release(err == nil)
	if err != nil {
		return fmt.Errorf("nothing was downloaded: %w", err)
	}
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return fmt.Errorf("read a temporary file: %w", err)
	}

	// If requests were left out, say so in the file name, as in "-90-of-100". A download has nowhere else to warn.
	name := chosen.FileName
	if len(summary.Skipped) > 0 {
		name += "-" + strconv.Itoa(summary.Exchanges) + "-of"
	}
	if limit := downloadLimit(r.Filter); rows >= limit {
		name += "-first-" + strconv.Itoa(limit)
	} else if len(summary.Skipped) > 0 {
		name += "-" + strconv.Itoa(rows)
	}
	site.SetAttachment(w, "application/octet-stream", name+chosen.Extension)
	w.Header().Set("Sidenote-Placeholders", strconv.Itoa(summary.Placeholders)) // app.js shows it.
	w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
	_, _ = io.Copy(w, io.NewSectionReader(file, 0, size))
	return nil
}

// newExporter returns an exporter of the listed requests. For chats after a search, it adds the other turns of their
// conversations.
func (s *queryPages) newExporter(ctx context.Context, r *site.Request, chosen downloadFormat) (*export.Exporter, error) {
	exporter := &export.Exporter{Querier: r.Querier, Filter: r.Filter.Filter, Prices: s.prices}
	conditions, hasSearch := withoutSearch(r.Filter.Filter)
	if chosen.Name != "chats" || !hasSearch {
		exporter.IsOnePerRequest = r.Filter.Sort == site.CostSort
		exporter.Select = func(query table.Query) iter.Seq2[*table.Exchange, error] {
			return s.selectDownload(ctx, r, query, chosen)
		}
		return exporter, nil
	}

	chats := &chatSelection{querier: r.Querier, filter: conditions, limit: downloadLimit(r.Filter)}
	exporter.Filter, exporter.IsSelected = conditions, chats.has
	exporter.Select = func(query table.Query) iter.Seq2[*table.Exchange, error] { return chats.read(ctx, query) }
	matches := table.Query{Filter: r.Filter.Filter, Projection: table.ShortColumns}
	if r.Filter.Sort == site.CostSort {
		return exporter, chats.find(ctx, table.Exchanges(s.searchMostExpensive(ctx, r, matches)))
	}
	// Unlike the list, include the turns that only resend the words: after a restart, they are another conversation.
	matches.Sort, matches.Limit = r.Filter.Sort, chats.limit
	return exporter, chats.find(ctx, r.Querier.Select(ctx, matches))
}

// selectDownload yields the listed requests for a download, up to its row limit, with the columns that query selects.
func (s *queryPages) selectDownload(
	ctx context.Context, r *site.Request, query table.Query, chosen downloadFormat,
) iter.Seq2[*table.Exchange, error] {
	if r.Filter.Sort == site.CostSort {
		return table.Exchanges(s.searchMostExpensive(ctx, r, query))
	}
	query.Sort, query.OldestFirst, query.Limit = r.Filter.Sort, false, maxDownloadRows
	// The format "chats" merges the turns of a conversation, which needs newest-first order. Keep the user's sort order
	// only if the matches may exceed maxDownloadRows, because the order then decides which rows are exported.
	if chosen.Name != "chats" {
		return site.SelectListed(ctx, r.Querier, query)
	}
	if r.Filter.IsSorted() {
		if total, err := table.Count(ctx, r.Querier, query.Filter); err == nil && total.Exchanges <= maxDownloadRows {
			query.Sort = table.Sort{}
		}
	}
	return r.Querier.Select(ctx, query)
}

// limitBytes passes rows through, but yields an error once the bytes read plus the size of file exceed maxExportBytes.
func limitBytes(rows iter.Seq2[*table.Exchange, error], file *os.File) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		var read int64
		for x, err := range rows {
			if err == nil {
				read += x.SizeBytes()
			}
			if info, statErr := file.Stat(); statErr == nil && read+info.Size() > maxExportBytes {
				x, err = nil, table.Invalidf("the requests are too large: select fewer, or use sidenote export")
			}
			if !yield(x, err) {
				return
			}
		}
	}
}

// checkDownload returns an error if the export is empty, or is incomplete because some files were unreadable.
func checkDownload(summary *export.Summary, chosen downloadFormat, filter table.Filter) error {
	switch {
	case len(summary.Unreadable) > 0:
		return errors.New("the file would be incomplete: " + strings.Join(describeUnreadable(summary.Unreadable), "; "))
	case summary.Records > 0:
		return nil
	case len(summary.Skipped) > 0:
		reasons := strings.Join(slices.Sorted(maps.Keys(summary.Skipped)), "; ")
		return table.Invalidf("no request fits the format %q (%s). Choose another format", chosen.Label, reasons)
	default:
		return table.Invalidf("no request matches.%s", filter.ExplainEmpty())
	}
}

// downloadLimit returns the maximum number of requests in a download.
func downloadLimit(filter site.Filter) int {
	if filter.Sort == site.CostSort {
		return mostExpensiveRows
	}
	return maxDownloadRows
}

// downloadMenu is the view of the button Download.
type downloadMenu struct {
	Options []downloadOption
	// Default is the format that the button downloads without opening the menu.
	Default downloadOption
	MaxRows int
	// Command is the CLI command that exports all matching requests as CSV, without the limit MaxRows.
	Command string
}

type downloadOption struct {
	downloadFormat
	URL string
}

// newDownloadMenu returns the menu. fixed has the pairs of URL parameters that fix the rows of the list.
func newDownloadMenu(r *site.Request, fixed ...string) downloadMenu {
	menu := downloadMenu{MaxRows: downloadLimit(r.Filter), Command: site.FilterCommand(r, "find") + " -o csv > requests.csv"}
	for _, choice := range downloadFormats {
		menu.Options = append(menu.Options, downloadOption{choice, r.Filter.URL("/download/"+choice.Name, fixed...)})
	}
	menu.Default = menu.Options[0]
	return menu
}
