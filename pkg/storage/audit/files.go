/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package audit

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/google/uuid"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// progressRows is how many rows are read between two reports of progress.
const progressRows = 256

// file is a listed version of a Parquet file.
type file struct {
	bucket objstore.Bucket
	object objstore.Object
	name   block.Name
	// isDangling is set if the file could not be found, and was listed again nevertheless.
	isDangling bool
}

// vanishedError means that a listed object no longer exists, so the listing is out of date.
type vanishedError struct {
	object objstore.Object
}

func (e *vanishedError) Error() string {
	return e.object.Name + " was replaced or deleted"
}

// refresh lists the files, and then reads the seals.
func (a *Auditor) refresh(ctx context.Context) error {
	for _, c := range a.chains {
		c.settle()
	}
	dangling := make(map[objstore.Object]bool)
	for _, f := range a.files {
		if f.isDangling {
			dangling[f.object] = true
		}
	}

	a.files = nil
	for _, bucket := range a.options.Buckets {
		if cached, isCached := bucket.(objstore.Invalidator); isCached {
			cached.Invalidate()
		}
		objects, err := bucket.List(ctx, block.DayPrefix)
		if err != nil {
			return fmt.Errorf("list the files: %w", err)
		}
		for _, object := range objects {
			// The only other objects are seals, which no query reads.
			if name, err := block.ParseName(object.Name); err == nil {
				f := file{bucket: bucket, object: object, name: name, isDangling: dangling[object]}
				a.files = append(a.files, f)
			}
		}
	}

	for _, c := range a.chains {
		if err := a.readChain(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

func (a *Auditor) markIfListed(object objstore.Object) {
	for i := range a.files {
		if a.files[i].object == object {
			a.files[i].isDangling = true
		}
	}
}

// compare makes one attempt at a pass. The error is a *vanishedError if another one may succeed.
func (a *Auditor) compare(ctx context.Context, scope scope) (*tally, error) {
	t := newTally(a.cutoff(), a.options.IsShared)
	// A removal refers to a flush, which can be in any chain.
	for _, isRemoval := range []bool{false, true} {
		for _, c := range a.chains {
			for _, s := range c.history.Seals {
				if s.Kind.IsRemoval() != isRemoval {
					continue
				}
				if err := a.loadSeal(ctx, t, scope, c, s); err != nil {
					return nil, err
				}
			}
		}
	}

	sealedSegments := make(map[uuid.UUID]bool)
	for _, c := range a.chains {
		for _, s := range c.history.Seals {
			sealedSegments[s.Segment] = true
		}
	}
	for _, f := range a.files {
		numIntact := t.counts.Intact
		err := a.readFile(ctx, t, scope, f)
		if unreadable, isUnreadable := table.AsUnreadable(err); isUnreadable {
			t.report(f.object.Name, "cannot be read: "+unreadable.Reason)
		} else if errors.Is(err, table.ErrNotFound) {
			return nil, &vanishedError{object: f.object}
		} else if err != nil {
			return nil, err
		}

		// Queries ignore a file while the segment in its name is in the head.
		if f.name.Kind() == block.KindFlushed && t.counts.Intact > numIntact && !sealedSegments[f.name.Segment()] {
			t.report(f.object.Name, "was renamed: no seal has the segment in its name")
		}
	}
	t.finish()
	return t, nil
}

func (a *Auditor) loadSeal(ctx context.Context, t *tally, scope scope, c *chain, s *seal.Seal) error {
	if scope.shard == 0 && scope.hasTime(table.NewTimestamp(s.Time)) {
		t.addUnsalted(c.Name(s.Sequence), s)
	}
	for i, group := range s.Groups {
		if !scope.hasTime(dayStart(group.Day)) {
			continue
		}
		content, err := c.Content(ctx, s, i)
		switch {
		case errors.Is(err, seal.ErrAltered):
			t.report(c.Name(s.Sequence), fmt.Sprintf("%v: its entries do not have the signed hash", seal.ErrAltered))
			continue
		case errors.Is(err, table.ErrNotFound):
			return &vanishedError{object: objstore.Object{Name: c.Name(s.Sequence)}}
		case err != nil:
			return fmt.Errorf("read the seal %w", err)
		}

		source := &source{seal: s, group: group, isBinding: c.isBinding(s), mayBeInProgress: c.mayBeInProgress(s)}
		for _, entry := range content.Rows {
			if scope.hasID(entry.ID) {
				t.addEntry(source, entry)
			}
		}
		a.reportProgress()
	}
	return nil
}

// readFile ticks off the rows of a file that are in scope. If the name has a day, that stands for the time of all rows,
// so a row on the wrong day is not overlooked.
func (a *Auditor) readFile(ctx context.Context, t *tally, scope scope, f file) error {
	midnight, hasDay := f.name.Day()
	span, hasSpan := a.spans[f.object]
	if hasDay && !scope.hasTime(table.NewTimestamp(midnight)) || hasSpan && !span.Overlaps(scope.times) {
		return nil
	}
	if f.isDangling {
		return &table.UnreadableError{File: f.object.Name, Reason: "it is listed, but does not exist"}
	}
	inspector, err := block.NewInspector(ctx, f.bucket, f.object)
	if err != nil {
		return err
	}
	defer inspector.Close()

	span = table.TimeRange{Min: math.MaxInt64, Max: math.MinInt64}
	var hasher seal.Hasher
	numRead := 0
	err = inspector.Scan(ctx, func(x *table.Exchange) error {
		if numRead++; numRead%progressRows == 0 {
			a.reportProgress()
		}
		span = table.TimeRange{Min: min(span.Min, x.Time), Max: max(span.Max, x.Time)}
		if !hasDay && !scope.hasTime(x.Time) || scope.numShards > 1 && !scope.hasID(seal.NewRowID(x.Salt)) {
			return nil
		}
		entry, hasSalt := hasher.Entry(x)
		t.addRow(f.object.Name, entry, hasSalt)
		a.progress.Rows++
		return nil
	})
	if forgery := inspector.Forgery(); forgery != "" {
		t.report(f.object.Name, "queries can miss or misread rows: "+forgery)
	}
	if err == nil && !hasDay {
		a.spans[f.object] = span
	}
	a.reportProgress()
	return err
}

func (a *Auditor) reportProgress() {
	if a.options.OnProgress != nil {
		a.options.OnProgress(a.progress)
	}
}
