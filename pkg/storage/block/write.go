/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package block

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// These bound how much Write reads at a time.
const (
	maxBatchBytes = 4 << 20
	maxBatchRows  = 4096
)

var bodySizeColumns = []*table.Column{table.MustColumn("request_bytes"), table.MustColumn("response_bytes")}

// Write writes the given rows of a set as one file.
//
// The file is in block order: conversations are contiguous and sorted by the time of their first row, and the rows of
// each are sorted by time. A row without a conversation stands alone. Write reads whole rows in batches of a few MiB,
// going by the columns request_bytes and response_bytes.
func Write(ctx context.Context, output io.Writer, set table.RowSet, rows table.Selection) error {
	ordered, err := sortRows(ctx, set, rows)
	if err != nil {
		return err
	}

	writer := NewWriter(output)
	for len(ordered) > 0 {
		length := batchLength(ordered)
		if err := copyBatch(ctx, writer, set, ordered[:length]); err != nil {
			return err
		}
		ordered = ordered[length:]
	}
	return writer.Close()
}

// sortedRow is what Write has to know about a row before it reads it.
type sortedRow struct {
	row               int
	time              table.Timestamp
	conversationID    string
	conversationStart table.Timestamp
	bodyBytes         int64
}

// sortRows returns the rows in block order.
func sortRows(ctx context.Context, set table.RowSet, rows table.Selection) ([]sortedRow, error) {
	times, err := scanTimes(ctx, set, rows)
	if err != nil {
		return nil, err
	}
	conversationIDs, err := scanStrings(ctx, set, rows, table.ConversationIDColumn, "")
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
	for _, column := range bodySizeColumns {
		err := scanByPosition(ctx, set, rows, column, func(i int, size table.Value) {
			sorted[i].bodyBytes += min(max(size.Int, 0), maxBatchBytes)
		})
		if err != nil {
			return nil, err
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
	return sorted, nil
}

// batchLength returns how many of the first rows to read together. It is at least 1.
func batchLength(rows []sortedRow) int {
	length := 0
	for size := int64(0); length < min(len(rows), maxBatchRows) && size < maxBatchBytes; length++ {
		size += rows[length].bodyBytes
	}
	return length
}

func copyBatch(ctx context.Context, writer *Writer, set table.RowSet, batch []sortedRow) error {
	selection := make(table.Selection, len(batch))
	for i, sorted := range batch {
		selection[i] = sorted.row
	}
	slices.Sort(selection)

	exchanges, err := set.Read(ctx, selection, table.AllColumns)
	if err != nil {
		return fmt.Errorf("read rows: %w", err)
	}
	for _, sorted := range batch {
		position, _ := slices.BinarySearch(selection, sorted.row)
		if err := writer.appendSanitized(exchanges[position]); err != nil {
			return err
		}
	}
	return nil
}
