/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"context"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// A query downloads up to maxPrefetches partitions and maxPrefetchBytes ahead of the few partitions that it reads.
const (
	maxPrefetches    = 96
	maxPrefetchBytes = 8 << 20
)

// prefetcher downloads a plan's partitions before the query reads them. It is safe for concurrent use.
type prefetcher struct {
	// ctx is the query's context.
	ctx context.Context
	// downloadCtx ends with ctx, but only until detach is called.
	downloadCtx context.Context
	detach      func() bool
	memory      *membudget.Scope
	// conversationIDs restricts downloads to the partitions that may contain these conversations. Nil means all.
	conversationIDs []string

	mu        sync.Mutex
	isStarted map[*Download]bool
}

func newPrefetcher(ctx context.Context, conversationIDs []string) *prefetcher {
	downloadCtx, cancel := context.WithCancel(context.Background())
	return &prefetcher{
		ctx:             ctx,
		downloadCtx:     downloadCtx,
		detach:          context.AfterFunc(ctx, cancel),
		memory:          membudget.NewScope(ctx),
		conversationIDs: conversationIDs,
		isStarted:       make(map[*Download]bool),
	}
}

// advance starts downloading the first of the upcoming partitions. It fails only if it cannot reserve memory.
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
		go download.Run(p.downloadCtx, p.conversationIDs)
	}
	return nil
}

// close does not wait for the downloads, because one may have stalled. They go on within the bucket's deadlines, so
// that a repeated query finds them in the cache.
func (p *prefetcher) close() {
	p.detach()
	p.memory.Release()
}
