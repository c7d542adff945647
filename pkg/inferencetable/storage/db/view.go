/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"maps"
	"slices"
	"sync"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// view is the table at one moment. Each row is either in the head or in a block that is not hidden.
type view struct {
	// head is the snapshot of the head, or nil if only a bucket is read.
	head   *head.Snapshot
	blocks fileList
	// laterSegments holds the segments flushed after the head's snapshot. Their blocks are skipped, to avoid duplicates.
	laterSegments map[uuid.UUID]bool
	// restoredSegments are in the head, but another copy of the volume has flushed them. The view shows their blocks, and
	// hides their rows in the head.
	restoredSegments []uuid.UUID
}

// findCopied returns the head's segments that a server on another copy of this volume has already flushed, as happens
// after a snapshot is restored. Such a segment has a block whose segment ID differs only in its checksum. Segments that
// have already discarded the flushed rows are left out.
func (v *view) findCopied(blocks fileList) []uuid.UUID {
	var copied []uuid.UUID
	for _, rows := range v.head.Segments {
		isCopy := func(f file) bool {
			id := f.name.Segment()
			return id != rows.ID && block.IsSameSegment(id, rows.ID) && !v.laterSegments[id]
		}
		if rows.NumRows() > 0 && !rows.HasDiscards && slices.ContainsFunc(blocks, isCopy) {
			copied = append(copied, rows.ID)
		}
	}
	return copied
}

func (v *view) hiddenSegments() []uuid.UUID {
	segments := slices.Collect(maps.Keys(v.laterSegments))
	for _, rows := range v.head.Segments {
		segments = append(segments, rows.ID)
	}
	return segments
}

func (v *view) hides(f file) bool {
	segment := f.name.Segment()
	if v.head == nil || slices.Contains(v.restoredSegments, segment) {
		return false
	}
	rows := v.head.Segment(segment)
	isInSnapshot := rows != nil && rows.ID == segment
	return v.laterSegments[segment] || isInSnapshot
}

// viewer gives queries a consistent view while rows move from the head to the bucket. It is safe for concurrent use.
type viewer struct {
	head  *head.Head
	files *fileStore

	// mu guards openViews, and their laterSegments.
	mu sync.Mutex
	// openViews are the views that have taken their head snapshot, and are still listing the bucket.
	openViews map[*view]bool
}

// takeView returns the head and the blocks of a period. The order matters: a segment that is flushed between the two
// steps is then in both, rather than in neither.
func (w *viewer) takeView(ctx context.Context, period table.TimeRange) (*view, error) {
	v, err := w.openView()
	if err != nil {
		return nil, err
	}
	v.blocks, err = w.files.listForQuery(ctx, period)

	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.openViews, v)
	if err != nil {
		v.head.Release()
		return nil, err
	}
	return v, nil
}

func (w *viewer) openView() (*view, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	snapshot, err := w.head.Snapshot()
	if err != nil {
		return nil, err
	}
	v := &view{head: snapshot, laterSegments: make(map[uuid.UUID]bool)}
	w.openViews[v] = true
	return v, nil
}

func (w *viewer) closeView(v *view) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.openViews, v)
	v.head.Release()
}

// isHidden reports whether a view that is still being taken skips a block, because the block repeats rows of the head.
func (w *viewer) isHidden(v *view, name block.Name) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return v.hides(file{name: name})
}

// hideFromOpenViews makes the queries that are listing the bucket skip a segment's blocks. Call it before the flush.
func (w *viewer) hideFromOpenViews(id uuid.UUID) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for v := range w.openViews {
		v.laterSegments[id] = true
	}
}
