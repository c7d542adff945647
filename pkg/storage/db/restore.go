/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"slices"
	"time"

	"github.com/google/uuid"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// maxRequestDuration is how long before a pending response its row is looked for.
const maxRequestDuration = 24 * time.Hour

// eventKey identifies an event of an agent. The events of KServe's logger have none, because clients choose their IDs.
type eventKey struct {
	exchange table.Digest
	sequence int64
}

// eventKeys returns the keys of the events in a row, or the key of a pending event.
func eventKeys(x *table.Exchange) []eventKey {
	var keys []eventKey
	for _, sequence := range []int64{x.RequestSequence, x.ResponseSequence} {
		if x.Agent != "" && sequence != 0 {
			exchange := table.NewDigest(x.Namespace, x.Service, x.Agent, x.CorrelationID)
			keys = append(keys, eventKey{exchange: exchange, sequence: sequence})
		}
	}
	return keys
}

// lastSegment returns the ID of the head's newest segment.
func lastSegment(h *head.Head) (uuid.UUID, error) {
	snapshot, err := h.Snapshot()
	if err != nil {
		return uuid.Nil, err
	}
	defer snapshot.Release()
	return snapshot.Segments[len(snapshot.Segments)-1].ID, nil
}

// dropFlushedEvents drops the pending events that are in a block. A restored head has those that were joined after its
// backup, which would expire as duplicates. After an ordinary restart, hardly a block is new enough to be read.
func (e *expirer) dropFlushedEvents(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, backgroundInterval)
	defer cancel()
	snapshot, err := e.head.Snapshot()
	if err != nil {
		return err
	}
	defer snapshot.Release()

	pending := make(map[eventKey]bool)
	err = visitEvents(ctx, snapshot.Pending, func(key eventKey) { pending[key] = true })
	if err != nil || len(pending) == 0 {
		return err
	}
	// A row has the time of its request, so it is no later than either of its events.
	period := snapshot.Pending.TimeRange
	period.Min -= table.Timestamp(maxRequestDuration.Microseconds())
	blocks, err := e.files.listBlocks(ctx, period)
	if err != nil {
		return err
	}

	flushed := make(map[eventKey]bool)
	for _, f := range blocks {
		isNewer := block.CompareSegments(f.name.Segment(), e.resumedSegment) >= 0
		if !isNewer || !f.name.TimeRange().Overlaps(period) {
			continue
		}
		err := e.visitBlockEvents(ctx, f, func(key eventKey) {
			if pending[key] {
				flushed[key] = true
			}
		})
		if _, isUnreadable := table.AsUnreadable(err); err != nil && !isUnreadable {
			return err
		}
	}
	if len(flushed) == 0 {
		return nil
	}

	dropped, err := e.head.ErasePendingFunc(func(x *table.Exchange) bool {
		return slices.ContainsFunc(eventKeys(x), func(key eventKey) bool { return flushed[key] })
	})
	if dropped > 0 {
		e.options.Logger.Warn("dropped pending events that are in the bucket already, as after a restore from a backup",
			zap.Int("events", dropped))
	}
	return err
}

func (e *expirer) visitBlockEvents(ctx context.Context, f file, visit func(eventKey)) error {
	opened, err := block.Open(ctx, e.files.bucket, f.object)
	if err != nil {
		return err
	}
	defer opened.Close()
	return visitEvents(ctx, opened, visit)
}

func visitEvents(ctx context.Context, set table.RowSet, visit func(eventKey)) error {
	const batchRows = 16 << 10

	for batch := range slices.Chunk(table.AllRows(set), batchRows) {
		exchanges, err := set.Read(ctx, batch, table.ShortColumns)
		if err != nil {
			return err
		}
		for _, x := range exchanges {
			for _, key := range eventKeys(x) {
				visit(key)
			}
		}
	}
	return nil
}
