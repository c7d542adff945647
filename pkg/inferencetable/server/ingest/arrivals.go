/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"sync"

	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// maxSidecars bounds the arrivals to about 2 MiB. A running sidecar stays among them, because it reports every minute.
const maxSidecars = 10_000

// arrivals tracks how far the events of each recent sidecar have arrived. It is safe for concurrent use.
type arrivals struct {
	mu sync.Mutex
	// highest maps a cloudevent.InstanceDigest to the highest sequence number of a request, response or failure event.
	highest *simplelru.LRU[string, uint64]
}

func newArrivals() *arrivals {
	highest, _ := simplelru.NewLRU[string, uint64](maxSidecars, nil) // Fails only for a size below 1.
	return &arrivals{highest: highest}
}

// record notes an event of the given sidecar. A report does not count as progress, because a Trigger may pass reports
// while it drops the other events.
func (a *arrivals) record(instance string, kind table.EventKind, sequence uint64) {
	if instance == "" {
		return
	}
	digest := cloudevent.InstanceDigest(instance)

	a.mu.Lock()
	defer a.mu.Unlock()
	if highest, _ := a.highest.Get(digest); kind != table.KindReport && sequence > highest {
		a.highest.Add(digest, sequence)
	}
}

// Arrivals returns the highest sequence number of a request, response or failure event that the handler has accepted
// from each of the latest 10,000 sidecars, by cloudevent.InstanceDigest. It covers only this process.
func (h *Handler) Arrivals() map[string]uint64 {
	a := h.arrivals
	a.mu.Lock()
	defer a.mu.Unlock()
	result := make(map[string]uint64, a.highest.Len())
	for _, digest := range a.highest.Keys() {
		result[digest], _ = a.highest.Peek(digest)
	}
	return result
}
