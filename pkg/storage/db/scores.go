/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/sidenote-dev/sidenote/pkg/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/storage/internal/waiting"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	waitingName = "waiting.jsonl"
	// maxWaitingBytes is enough for about 50,000 scores without an explanation.
	maxWaitingBytes = 32 << 20
	// scoreSegmentDivisor makes the segments of scores smaller, because many more of their rows fit into a MiB.
	scoreSegmentDivisor = 4
	allAttachers        = math.MaxInt64
)

// scoreKeeper opens the scores of a table when there are any. Until then it has no files. It is safe for concurrent use.
type scoreKeeper struct {
	db    *DB
	files *fileStore
	// source has the rows of the attached scores, including those that only the bucket has.
	source *source

	// openMu is held while the store is opened or closed.
	openMu sync.Mutex
	store  atomic.Pointer[scoreStore]
	// opened is closed once store is set.
	opened chan struct{}

	// Each lookup holds one unit of attachers until its scores are attached. None begins while there are exclusions.
	attachers  *semaphore.Weighted
	exclusions atomic.Int64
}

// scoreStore is the scores of a table.
type scoreStore struct {
	// table has a [scoring.Row] for each version of an attached score.
	table   *DB
	waiting *waiting.Set
	// schedule belongs to DB.attachDue.
	schedule lookupSchedule
}

func newScoreKeeper(db *DB) *scoreKeeper {
	k := &scoreKeeper{
		db:        db,
		files:     newFileStore(db.options.Bucket.Scores(), maxReadOnlyBlocks),
		opened:    make(chan struct{}),
		attachers: semaphore.NewWeighted(allAttachers),
	}
	k.source = &source{files: k.files, takeView: k.takeView, teamBy: db.options.TeamBy}
	return k
}

func (k *scoreKeeper) takeView(ctx context.Context, period table.TimeRange) (*view, error) {
	if store := k.store.Load(); store != nil {
		return store.table.flusher.takeView(ctx, period)
	}
	blocks, err := k.files.listBlocks(ctx, period)
	return &view{blocks: blocks}, err
}

func (k *scoreKeeper) dir() string {
	return filepath.Join(k.db.options.Dir, objstore.ScoresName)
}

// resume opens the store if the volume has ever had a score, each of which has waited first.
func (k *scoreKeeper) resume() error {
	_, err := os.Stat(filepath.Join(k.dir(), waitingName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	_, err = k.open()
	return err
}

// openExisting returns nil if neither the volume nor the bucket has scores.
func (k *scoreKeeper) openExisting(ctx context.Context) (*scoreStore, error) {
	if store := k.store.Load(); store != nil {
		return store, nil
	}
	invalidate(k.files.bucket)
	days, err := k.files.days(ctx)
	if err != nil || len(days) == 0 {
		return nil, err
	}
	return k.open()
}

// open creates the store if there is none.
func (k *scoreKeeper) open() (*scoreStore, error) {
	k.openMu.Lock()
	defer k.openMu.Unlock()
	if k.db.isClosed.Load() {
		return nil, head.ErrClosed
	}
	if store := k.store.Load(); store != nil {
		return store, nil
	}

	options := k.db.options
	logger := options.Logger.Named("scores")
	set, err := waiting.Open(waiting.Options{
		Path: filepath.Join(k.dir(), waitingName), Syncer: options.Syncer, MaxBytes: maxWaitingBytes, Logger: logger,
	}, options.Now())
	if err != nil {
		return nil, err
	}
	rows, err := Open(Options{
		Dir:           k.dir(),
		Bucket:        k.files.bucket,
		Syncer:        options.Syncer,
		TeamBy:        options.TeamBy,
		FlushInterval: options.FlushInterval,
		SegmentBytes:  options.SegmentBytes / scoreSegmentDivisor,
		RetentionDays: options.RetentionDays,
		Servers:       options.Servers,
		Shard:         options.Shard,
		OnErase:       k.purge,
		Now:           options.Now,
		Logger:        logger,
		parent:        k.db,
	})
	if err != nil {
		return nil, fmt.Errorf("open the scores: %w", err)
	}
	store := &scoreStore{table: rows, waiting: set}
	k.store.Store(store)
	close(k.opened)
	return store, nil
}

// purge drops what queries have kept of erased scores. An open file would keep their bytes on the disk.
func (k *scoreKeeper) purge() {
	k.files.cache.closeBlocks()
	k.db.engine.Purge()
}

// current returns nil unless the volume has scores. A table of scores has no keeper, and so never has any.
func (k *scoreKeeper) current() *scoreStore {
	if k == nil {
		return nil
	}
	return k.store.Load()
}

// ifOpen calls use if the volume has scores.
func (k *scoreKeeper) ifOpen(use func(*scoreStore) error) error {
	store := k.current()
	if store == nil {
		return nil
	}
	if err := use(store); err != nil {
		return fmt.Errorf("scores: %w", err)
	}
	return nil
}

// excludeAttachers waits for the running lookups, and lets no other begin until release is called. Any number of callers
// can do so at a time. New scores wait meanwhile.
func (k *scoreKeeper) excludeAttachers(ctx context.Context) (release func(), err error) {
	k.exclusions.Add(1)
	release = sync.OnceFunc(func() { k.exclusions.Add(-1) })
	if err := k.attachers.Acquire(ctx, allAttachers); err != nil {
		release()
		return nil, err
	}
	k.attachers.Release(allAttachers)
	return release, nil
}

// unlessExcluded calls attach, or returns nil during an exclusion.
func (k *scoreKeeper) unlessExcluded(attach func() error) error {
	if !k.attachers.TryAcquire(1) {
		return nil
	}
	defer k.attachers.Release(1)
	if k.exclusions.Load() > 0 {
		return nil
	}
	return attach()
}

// close attaches the scores that have just arrived, so that a reader of the files finds them.
func (k *scoreKeeper) close(ctx context.Context) error {
	k.openMu.Lock()
	defer k.openMu.Unlock()
	defer k.files.cache.close()
	return k.ifOpen(func(store *scoreStore) error {
		return errors.Join(k.db.attachNew(ctx), store.waiting.Compact(), store.table.close(ctx))
	})
}

func invalidate(bucket objstore.Bucket) {
	if cached, isCached := bucket.(objstore.Invalidator); isCached {
		cached.Invalidate()
	}
}
