/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Reader queries a table that another process may be writing. It is safe for concurrent use.
type Reader struct {
	table.Querier

	files    *fileStore
	models   *modelRegistry
	removals *removalLog
	// headDir is the directory of the head, or empty if only the bucket is read.
	headDir string
	// scores reads the rows of the attached scores.
	scores *Reader
}

// OpenReadOnly opens a table for queries. It modifies and locks nothing, so a table server can be running on it. If dir
// is empty, only the bucket is read. If bucket is nil, it is the directory dir.
//
// The error matches [table.ErrNotFound] if there is neither a head nor a file.
func OpenReadOnly(dir string, bucket objstore.Storage) (*Reader, error) {
	if dir == "" && bucket == nil {
		return nil, table.Invalidf("the directory or the bucket of the table must be set")
	}
	options := Options{Dir: dir, Bucket: bucket, Syncer: fsync.None{}}
	options.applyDefaults()

	caches := newCaches(&options)
	r := &Reader{files: newFileStore(table.RequestFile, options.Bucket, caches)}
	r.scores = &Reader{files: newFileStore(table.ScoreFile, options.Bucket.Scores(), caches)}
	saved := new(stateFile)
	if dir != "" {
		var err error
		if saved, err = loadState(dir, options.Syncer); err != nil {
			return nil, err
		}
		if err := errors.Join(r.findHead(dir), r.scores.findHead(filepath.Join(dir, objstore.ScoresName))); err != nil {
			return nil, err
		}
	}
	if err := r.checkExists(dir); err != nil {
		return nil, err
	}

	executor := query.NewExecutor(r.source())
	executor.Scores = r.scores.source()
	if executor.TeamBy = saved.get().TeamBy; executor.TeamBy == "" {
		executor.TeamBy = r.findTeamBy()
	}
	r.Querier = executor
	r.models = &modelRegistry{state: saved}
	r.removals = newRemovalLog(&journal{Journal: options.Bucket.Journal()})
	return r, nil
}

func (r *Reader) findHead(dir string) error {
	headDir := filepath.Join(dir, headDirName)
	_, err := os.Stat(headDir)
	if err == nil {
		r.headDir = headDir
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// findTeamBy returns the team attribute of the newest file. That is the only record of --team-by in a bucket, and in a
// directory of an earlier release. It ignores errors, because the first query reports them.
func (r *Reader) findTeamBy() (teamBy string) {
	ctx := context.Background() // A bucket sets its own deadline.
	months, _ := r.files.months(ctx)
	if len(months) == 0 {
		return ""
	}
	lastMonth := slices.MaxFunc(months, func(a, b table.TimeRange) int { return cmp.Compare(a.Max, b.Max) })
	blocks, _ := r.files.listBlocks(ctx, lastMonth)
	var newest table.Timestamp
	for _, f := range blocks {
		if end := f.name.TimeRange().Max; f.name.IsPartitioned() && end >= newest {
			_, teamBy, _ = f.name.Tenant()
			newest = end
		}
	}
	return teamBy
}

func (r *Reader) source() *source {
	return &source{files: r.files, takeView: r.takeView}
}

// Models is like [wholetable.Table.Models].
func (r *Reader) Models(context.Context) ([]table.Model, error) {
	return r.models.list(), nil
}

// Removals is like [wholetable.Table.Removals]. It fails for a caller who may not read the journal.
func (r *Reader) Removals(ctx context.Context) (table.Removals, error) {
	return r.removals.read(ctx)
}

// Close closes the files. It can be called repeatedly, and never fails.
func (r *Reader) Close() error {
	r.files.caches.close()
	return nil
}

func (r *Reader) checkExists(dir string) error {
	if r.headDir != "" {
		return nil
	}
	// The listing needs no deadline here, because a bucket sets its own.
	directories, err := r.files.bucket.ListDirectories(context.Background(), block.MonthPrefix)
	if err != nil {
		return fmt.Errorf("list the bucket: %w", err)
	}
	for _, directory := range directories {
		objects, err := r.files.bucket.List(context.Background(), directory)
		if err != nil {
			return fmt.Errorf("list the bucket: %w", err)
		}
		if len(objects) > 0 {
			return nil
		}
	}
	if dir == "" {
		return fmt.Errorf("inference table %w: the bucket has no requests/month=YYYY-MM/*.parquet files", table.ErrNotFound)
	}
	return fmt.Errorf("inference table %w: %s has neither a head nor files in requests/month=*", table.ErrNotFound, dir)
}

// takeView returns the head and the blocks for a query. Another process may flush meanwhile, so takeView lists the
// bucket before and after reading the head, and hides the blocks that appear only in the second listing.
func (r *Reader) takeView(ctx context.Context, period table.TimeRange) (*view, error) {
	if r.headDir == "" {
		blocks, err := r.files.listBlocks(ctx, period)
		return &view{blocks: blocks}, err
	}

	earlierBlocks, err := r.files.listBlocks(ctx, period)
	if err != nil {
		return nil, err
	}
	v := &view{laterSegments: make(map[uuid.UUID]bool)}
	if v.head, err = r.readHead(); err != nil {
		return nil, err
	}
	if v.blocks, err = r.files.listBlocks(ctx, period); err != nil {
		v.head.Release()
		return nil, err
	}
	if len(v.head.Segments) == 0 {
		return v, nil
	}

	// Find the segments that a copy of this volume has already flushed. Their rows are read from the blocks instead.
	v.restoredSegments = v.findCopied(earlierBlocks)
	for _, rows := range v.head.Segments {
		if rows.HasDiscards {
			continue
		}
		merged, err := r.files.findMerged(ctx, earlierBlocks, []uuid.UUID{rows.ID}, block.IsSameSegment)
		if err != nil && !errors.Is(err, table.ErrNotFound) {
			v.head.Release()
			return nil, err
		}
		v.restoredSegments = append(v.restoredSegments, merged...)
	}

	lastID := v.head.Segments[len(v.head.Segments)-1].ID
	for _, f := range v.blocks {
		id := f.name.Segment()
		isYounger := block.HaveSameOrigin(id, lastID) && block.CompareSegments(id, lastID) > 0
		if isYounger || v.head.Segment(id) != nil {
			v.laterSegments[id] = true
		}
	}
	for _, f := range earlierBlocks {
		delete(v.laterSegments, f.name.Segment())
	}
	return v, nil
}

func (r *Reader) readHead() (*head.Snapshot, error) {
	h, err := head.Open(head.Options{Dir: r.headDir, ReadOnly: true})
	if err != nil {
		return nil, err
	}
	defer h.Close()
	return h.Snapshot()
}
