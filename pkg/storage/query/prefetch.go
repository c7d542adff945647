/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/table/membudget"
)

// A query downloads up to maxPrefetches partitions and maxPrefetchBytes ahead of the few partitions that it reads.
const (
	maxPrefetches    = 96
	maxPrefetchBytes = 8 << 20
)

// prefetcher hides the latency of a bucket from one plan. It is safe for concurrent use.
type prefetcher struct {
	// ctx is the query's context. A download outlives the step that starts it.
	ctx    context.Context
	memory *membudget.Scope
	// conversationIDs is nil unless the plan reads only the turns of these conversations.
	conversationIDs []string

	mu        sync.Mutex
	isStarted map[*Download]bool
	running   sync.WaitGroup
}

func newPrefetcher(ctx context.Context, conversationIDs []string) *prefetcher {
	return &prefetcher{
		ctx:             ctx,
		memory:          membudget.NewScope(ctx),
		conversationIDs: conversationIDs,
		isStarted:       make(map[*Download]bool),
	}
}

// advance starts the downloads of the first partitions among those that the plan is going to open, in that order. It fails
// only if the query gets no memory for them.
func (p *prefetcher) advance(upcoming []Partition) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var bytes int64
	for i := range min(len(upcoming), maxPrefetches) {
		download := upcoming[i].Download
		if download == nil {
			continue
		}
		if bytes += download.Bytes; bytes > maxPrefetchBytes {
			break
		}
		if p.isStarted[download] {
			continue
		}
		if err := p.memory.ReserveAtLeast(p.ctx, bytes); err != nil {
			return err
		}
		p.isStarted[download] = true
		p.running.Go(func() { download.Run(p.ctx, p.conversationIDs) })
	}
	return nil
}

// close waits for the downloads. If it canceled them, a page that refreshes itself would start the same ones each time.
func (p *prefetcher) close() {
	p.running.Wait()
	p.memory.Release()
}
