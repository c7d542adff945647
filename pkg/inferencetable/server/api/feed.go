/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	maxSubscribers = 32
	// maxQueuedRows and maxQueuedBytes bound one subscriber's queue. The last row may exceed the byte limit, so that even
	// a very large row can be delivered.
	maxQueuedRows  = 4096
	maxQueuedBytes = 8 << 20
)

// Feed passes new rows to the clients of GET /tail, in the order in which they are published. It has no history, so it
// holds no payload while nobody listens. The zero value is ready, and safe for concurrent use.
type Feed struct {
	mu          sync.Mutex
	subscribers map[*subscriber]struct{}
}

type subscriber struct {
	queue       chan *table.Exchange
	queuedBytes atomic.Int64
	// dropped counts the rows that were discarded because the queue was full, since the client was last told.
	dropped atomic.Int64
}

// Publish offers a row to each subscriber, and never waits for one. The row must not be modified afterwards.
func (f *Feed) Publish(x *table.Exchange) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for s := range f.subscribers {
		if len(s.queue) == cap(s.queue) || s.queuedBytes.Load() >= maxQueuedBytes {
			s.dropped.Add(1)
			continue
		}
		s.queuedBytes.Add(x.SizeBytes())
		s.queue <- x
	}
}

func (f *Feed) subscribe() (*subscriber, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.subscribers) >= maxSubscribers {
		return nil, fmt.Errorf("%w: %d clients follow this table: stop one", table.ErrUnavailable, maxSubscribers)
	}
	if f.subscribers == nil {
		f.subscribers = make(map[*subscriber]struct{})
	}
	s := &subscriber{queue: make(chan *table.Exchange, maxQueuedRows)}
	f.subscribers[s] = struct{}{}
	return s, nil
}

func (f *Feed) unsubscribe(s *subscriber) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.subscribers, s)
}
