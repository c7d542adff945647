/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"context"
	"errors"
	"fmt"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

var _ table.Appender = (*Head)(nil)

// Append implements [table.Appender]. A duplicate is dropped.
func (h *Head) Append(ctx context.Context, event *table.Event) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	tenant := h.tenant(&event.Exchange)
	key, arrival := joinKey(tenant, &event.Exchange), newReceipt(tenant, event)
	if err := h.reserveJoin(ctx, key); err != nil {
		return err
	}
	var newRow *table.Exchange
	var isOverfull bool
	// For a duplicate, the commit covers the original event.
	commit, err := h.log.stage(func() (err error) {
		newRow, err = h.store(event, key, arrival)
		isOverfull = h.log.isSegmentFull() || h.log.pending.count() > h.options.MaxPending
		return err
	})
	if err == nil {
		err = h.log.await(commit)
	}
	if err != nil {
		return fmt.Errorf("append to the head: %w", err)
	}

	if newRow != nil {
		h.options.OnCommit(newRow)
	}
	if isOverfull {
		// The event is already durable, so a failure is only logged. The next append enforces the limits again.
		err := errors.Join(h.log.update(h.log.cutIfFull), h.expireExcess())
		if err != nil && !errors.Is(err, ErrClosed) {
			h.options.Logger.Error("failed to keep the head within its limits", zap.Error(err))
		}
	}
	return nil
}

// reserveJoin reserves memory for the pending event that a new event will be joined with. Even a tiny response loads its
// whole request from the disk, and the request is kept in memory until the fsync.
func (h *Head) reserveJoin(ctx context.Context, key table.Digest) error {
	const smallRecordBytes = 128 << 10 // Small exchanges never wait.

	var waiting pendingEvent
	h.log.view(func() { waiting, _ = h.log.pending.get(key) })
	size := waiting.sizes.recordBytes()
	if size <= smallRecordBytes {
		return nil
	}
	return membudget.Reserve(ctx, size)
}

// tenant returns the scope within which x's event IDs must be unique: its sidecar if known, or else its namespace and
// team. The sidecar is preferred so that a redelivery is recognized even after Options.TeamBy changes.
func (h *Head) tenant(x *table.Exchange) table.Digest {
	if x.AgentInstance == "" {
		return x.Tenant(h.options.TeamBy)
	}
	return table.NewDigest("agent", x.Namespace, x.AgentInstance)
}

// store writes an event to the log, unless it is a duplicate. It returns the new row, if any. Call it within wal.stage.
func (h *Head) store(event *table.Event, key table.Digest, arrival *receipt) (_ *table.Exchange, err error) {
	if arrival.status, err = h.log.ledger.classify(arrival, h.log.ledger.sequences.page); err != nil {
		return nil, err
	}
	switch {
	case arrival.status == statusDuplicate:
		h.counters.Duplicates++
		return nil, nil
	case event.Kind == table.KindReport:
		return nil, h.log.write(entry{record: record{kind: recordReceipt, receipt: arrival}})
	default:
		return h.joinOrWait(event, key, arrival)
	}
}

// joinOrWait joins a new event with its pending partner, or stores it as pending. It returns the new row, if any.
func (h *Head) joinOrWait(event *table.Event, key table.Digest, arrival *receipt) (*table.Exchange, error) {
	other, err := h.log.readPending(key)
	if err != nil {
		return nil, err
	}
	isRequest := event.Kind == table.KindRequest
	canJoin := other != nil && isRequestOnly(other.exchange) != isRequest
	if !canJoin {
		if isDropped, err := h.dropIfErased(&event.Exchange, key, arrival); isDropped || err != nil {
			return nil, err
		}
	}

	// An unpaired event has no request or response to wait for, so it becomes a row at once. The exception is when a
	// pending event has the same join key, because writing the row would discard that event.
	if event.IsUnpaired && other == nil {
		row := h.rowEntry(key, &event.Exchange)
		row.receipt = arrival
		return row.exchange, h.log.write(row)
	}

	waiting := pendingEntry(key, &event.Exchange, arrival.receivedAt)
	waiting.receipt = arrival
	if other == nil {
		return nil, h.log.write(waiting)
	}
	if !canJoin {
		// A client of KServe's logger gave two exchanges the same ID. The earlier event becomes a row of its own.
		return other.exchange, h.log.write(h.rowEntry(key, other.exchange).carrying(other), waiting)
	}
	request, response := other.exchange, &event.Exchange
	if isRequest {
		request, response = response, request
	}
	row := h.rowEntry(key, table.Join(request, response)).carrying(other)
	if h.options.IsErased(row.exchange) {
		return nil, h.drop(arrival, entry{record: record{kind: recordErasure, key: key, carried: row.carried}})
	}
	row.receipt = arrival
	return row.exchange, h.log.write(row)
}

func pendingEntry(key table.Digest, x *table.Exchange, receivedAt table.Timestamp) entry {
	return entry{record: record{kind: recordPending, key: key, storedAt: receivedAt}, exchange: x}
}

func (h *Head) rowEntry(key table.Digest, x *table.Exchange) entry {
	h.options.FinalizeRow(x)
	return entry{record: record{kind: recordRow, key: key, storedAt: table.NewTimestamp(h.options.Now())}, exchange: x}
}

// joinKey returns the key that pairs a request event with its response event.
func joinKey(tenant table.Digest, x *table.Exchange) table.Digest {
	return table.NewDigest(string(tenant[:]), x.Service, x.Component, x.CorrelationID)
}
