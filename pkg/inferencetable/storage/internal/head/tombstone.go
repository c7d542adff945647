/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"fmt"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/split"
)

// An event tombstone drops an event that arrives after the other event of its exchange was erased. The erasure's filter
// may not match the late event: for example, a response does not identify the user, but the request's body does.
//
// A client of KServe's logger can reuse an ID. So a tombstone drops only one event, and only an event whose time is
// close to the time of the erased event.

func tombstoneKey(joinKey table.Digest, isRequest bool) table.Digest {
	if isRequest {
		return table.NewDigest("request", string(joinKey[:]))
	}
	return table.NewDigest("response", string(joinKey[:]))
}

// isRequestOnly reports whether a single event is a request. Only a response or a failure sets Failed.
func isRequestOnly(x *table.Exchange) bool {
	return x.Failed == nil
}

// tombstoneEntry returns a tombstone that drops the response to an erased request, or an erased response's request.
func tombstoneEntry(joinKey table.Digest, erased *table.Exchange) entry {
	key := tombstoneKey(joinKey, !isRequestOnly(erased))
	return entry{record: record{kind: recordTombstone, key: key, storedAt: erased.Time}}
}

// AddTombstones takes erased rows that have only a request or only a response. It durably records a tombstone for
// each missing event, so that the event is dropped if it arrives later.
func (h *Head) AddTombstones(halves []*table.Exchange) error {
	oldest := table.NewTimestamp(h.options.Now().Add(-rowfilter.TombstoneLifetime))
	var tombstones []entry
	for _, half := range halves {
		if half.Time >= oldest {
			tombstones = append(tombstones, tombstoneEntry(joinKey(h.tenant(half), half), half))
		}
	}
	err := h.log.update(func() error {
		if err := h.log.writeDurably(tombstones...); err != nil {
			return err
		}
		return h.log.cutIfFull()
	})
	if err != nil {
		return fmt.Errorf("record tombstones for unpaired events: %w", err)
	}
	return nil
}

// dropIfErased drops a new event that has no pending partner, if a tombstone matches the event.
func (h *Head) dropIfErased(x *table.Exchange, joinKey table.Digest, arrival *receipt) (isDropped bool, err error) {
	key := tombstoneKey(joinKey, isRequestOnly(x))
	erasedTime, hasTombstone, err := h.log.ledger.tombstones.get(key[:])
	switch {
	case err != nil:
		return false, err
	case hasTombstone && split.MayComplete(x, erasedTime):
		return true, h.drop(arrival, entry{record: record{kind: recordTombstoneUsed, key: key}})
	case h.options.IsErased(x):
		return true, h.drop(arrival, tombstoneEntry(joinKey, x))
	default:
		return false, nil
	}
}

// drop writes a record in place of an erased event. The event's receipt is stored too, so that the event leaves no gap.
func (h *Head) drop(arrival *receipt, change entry) error {
	change.receipt = arrival
	if err := h.log.write(change); err != nil {
		return err
	}
	h.counters.ErasedEvents++
	return nil
}
