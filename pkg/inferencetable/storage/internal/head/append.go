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

// staged is the result of writing an event to the log, before its fsync.
type staged struct {
	// commit is the fsync that must succeed before the event is acknowledged. For a duplicate, it covers the original.
	commit *commit
	// newRow is the row that the event has created, or nil.
	newRow *table.Exchange
	// isOverfull is true if the open segment is full, or if too many events are pending.
	isOverfull bool
}

// Append implements [table.Appender]. A duplicate is dropped.
func (h *Head) Append(ctx context.Context, event *table.Event) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	key := joinKey(h.tenant(&event.Exchange), &event.Exchange)
	if err := h.reserveJoin(ctx, key); err != nil {
		return err
	}
	result, err := h.stage(event)
	if errors.Is(err, errNeedsRollback) {
		// Head.update rolls back a failed write before it calls its argument, so an empty function is enough.
		if err = h.update(func() error { return nil }); err == nil {
			result, err = h.stage(event)
		}
	}
	if err == nil {
		err = h.await(result.commit)
	}
	if err != nil {
		return fmt.Errorf("append to the head: %w", err)
	}

	if result.newRow != nil {
		h.options.OnCommit(result.newRow)
	}
	if result.isOverfull {
		// The event is already durable, so a failure is only logged. The next append enforces the limits again.
		if err := errors.Join(h.update(h.cutIfFull), h.expireExcess()); err != nil && !errors.Is(err, ErrClosed) {
			h.options.Logger.Error("failed to keep the head within its limits", zap.Error(err))
		}
	}
	return nil
}

// reserveJoin reserves memory for the pending event that a new event will be joined with. Even a tiny response loads its
// whole request from the disk, and the request stays in memory until the fsync.
func (h *Head) reserveJoin(ctx context.Context, key table.Digest) error {
	const smallRecordBytes = 128 << 10 // Small exchanges never wait.

	h.mu.Lock()
	size := h.pending[key].location.sizes.recordBytes()
	h.mu.Unlock()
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

// stage deduplicates an event and writes it to the log, without waiting for an fsync.
func (h *Head) stage(event *table.Event) (result staged, err error) {
	tenant := h.tenant(&event.Exchange)
	arrival := newReceipt(tenant, event)
	key := joinKey(tenant, &event.Exchange)

	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.options.ReadOnly:
		return staged{}, ErrReadOnly
	case h.isClosed:
		return staged{}, ErrClosed
	case h.failure != nil:
		return staged{}, errNeedsRollback
	}

	if arrival.status, err = h.ledger.classify(arrival, h.ledger.sequences.page); err != nil {
		return staged{}, err
	}
	switch {
	case arrival.status == statusDuplicate:
		h.counters.Duplicates++
	case event.Kind == table.KindReport:
		err = h.write(entry{record: record{kind: recordReceipt, receipt: arrival}})
	default:
		result.newRow, err = h.joinOrWait(event, key, arrival)
	}
	result.commit = h.lastCommit
	result.isOverfull = h.isSegmentFull() || len(h.pending) > h.options.MaxPending
	return result, err
}

// joinOrWait joins a new event with its pending partner, or stores it as pending. It returns the new row, if any.
func (h *Head) joinOrWait(event *table.Event, key table.Digest, arrival *receipt) (*table.Exchange, error) {
	other, err := h.readPending(key)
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
		return row.exchange, h.write(row)
	}

	waiting := pendingEntry(key, &event.Exchange, arrival.receivedAt)
	waiting.receipt = arrival
	if other == nil {
		return nil, h.write(waiting)
	}
	if !canJoin {
		// A client of KServe's logger gave two exchanges the same ID. The earlier event becomes a row of its own.
		return other.exchange, h.write(h.rowEntry(key, other.exchange).carrying(other), waiting)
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
	return row.exchange, h.write(row)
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
