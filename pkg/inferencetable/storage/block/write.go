/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// Write writes the given rows of a set as one file, with the columns of its kind.
//
// The file is in block order: conversations are contiguous and sorted by the time of their first row, and the rows of
// each are sorted by time. A row without a conversation stands alone. Write reads whole rows in the batches of
// [rowset.ReadEach]. If the set is a merged [Block], the file names the same inputs.
func Write(ctx context.Context, output io.Writer, kind table.FileKind, set rowset.RowSet, rows rowset.Selection) error {
	flushList := ""
	if original, isBlock := set.(*Block); isBlock {
		flushList = original.flushList()
	}
	return write(ctx, output, kind, set, rows, flushList)
}

// WriteExpired rewrites a block as [Write] does, but removes the bodies and texts of the rows in expired.
func WriteExpired(
	ctx context.Context, output io.Writer, kind table.FileKind, original *Block, expired rowset.Selection,
) error {
	set := expiredRows{RowSet: original, expired: expired}
	return write(ctx, output, kind, set, rowset.AllRows(set), original.flushList())
}

// expiredRows is a row set whose Read omits the bodies of the expired rows. Write gets bodies only through Read.
type expiredRows struct {
	rowset.RowSet
	expired rowset.Selection
}

func (e expiredRows) Read(
	ctx context.Context, rows rowset.Selection, projection table.Projection,
) ([]*table.Exchange, error) {
	exchanges, err := e.RowSet.Read(ctx, rows, projection)
	for i, x := range exchanges {
		if _, isExpired := slices.BinarySearch(e.expired, rows[i]); isExpired {
			exchanges[i] = x.WithExpiredBodies()
		}
	}
	return exchanges, err
}

func write(
	ctx context.Context, output io.Writer, kind table.FileKind, set rowset.RowSet, rows rowset.Selection, flushList string,
) error {
	ordered, err := sortRows(ctx, set, rows)
	if err != nil {
		return err
	}

	writer := newIndexedWriter(output, kind)
	if flushList != "" {
		writer.SetProperty(flushesProperty, flushList)
	}
	var hasExpiredBody, hasStoredBody bool
	err = rowset.ReadEach(ctx, set, ordered, membudget.ThrottleRow, func(_ int, x *table.Exchange) error {
		hasExpiredBody = hasExpiredBody || x.HasExpiredBody()
		hasStoredBody = hasStoredBody || len(x.RequestBody().Data) > 0 || len(x.ResponseBody().Data) > 0
		return writer.appendSanitized(x)
	})
	if err != nil {
		return err
	}
	if hasExpiredBody && !hasStoredBody {
		// Omit the lists of the search index, which would be a large part of a file without bodies. Keep its counts.
		writer.index = &indexWriter{fileRows: writer.index.fileRows, missingBodies: writer.index.missingBodies}
	}
	return writer.Close()
}

// sortedRow holds the key by which a row is sorted within a block.
type sortedRow struct {
	row               int
	time              table.Timestamp
	conversationID    string
	conversationStart table.Timestamp
}

// sortRows returns the rows in the order of a block: grouped by conversation, and then by time.
func sortRows(ctx context.Context, set rowset.RowSet, rows rowset.Selection) ([]int, error) {
	times, err := rowset.ScanTimes(ctx, set, rows)
	if err != nil {
		return nil, err
	}
	// The order only helps compression, so sort by the start of each conversation ID. Whole IDs could take much memory.
	const maxIDBytes = 64
	conversationIDs := make([]string, len(rows))
	previous := ""
	err = rowset.ScanIndexed(ctx, set, table.ConversationIDColumn, rows, func(i int, value table.Value) {
		if id := value.Text[:min(len(value.Text), maxIDBytes)]; id != previous {
			previous = strings.Clone(id)
		}
		conversationIDs[i] = previous
	})
	if err != nil {
		return nil, err
	}

	starts := make(map[string]table.Timestamp)
	for i, id := range conversationIDs {
		if start, isKnown := starts[id]; !isKnown || times[i] < start {
			starts[id] = times[i]
		}
	}
	sorted := make([]sortedRow, len(rows))
	for i, id := range conversationIDs {
		sorted[i] = sortedRow{row: rows[i], time: times[i], conversationID: id, conversationStart: times[i]}
		if id != "" {
			sorted[i].conversationStart = starts[id]
		}
	}

	slices.SortFunc(sorted, func(a, b sortedRow) int {
		return cmp.Or(
			cmp.Compare(a.conversationStart, b.conversationStart),
			strings.Compare(a.conversationID, b.conversationID),
			cmp.Compare(a.time, b.time),
			cmp.Compare(a.row, b.row),
		)
	})

	ordered := make([]int, len(sorted))
	for i := range sorted {
		ordered[i] = sorted[i].row
	}
	return ordered, nil
}
