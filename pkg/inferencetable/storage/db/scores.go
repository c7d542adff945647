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
	"os"
	"path/filepath"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/waiting"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	waitingName = "waiting.jsonl"
	// maxWaitingBytes bounds the memory of scores that await their exchange: about 50,000 without explanations.
	maxWaitingBytes = 32 << 20
	// scoreSegmentDivisor divides the segment size for the table of scores, whose rows are much smaller than exchanges.
	scoreSegmentDivisor = 4
)

// scoreKeeper opens the storage for scores on demand, so a table without scores needs no files. It is goroutine-safe.
type scoreKeeper struct {
	// options, journal and acquireOwnership are shared with the table of exchanges.
	options          *Options
	journal          *journal
	acquireOwnership func(context.Context) error
	files            *fileStore
	// source reads the attached scores. Until the storage for scores is open, it reads only the bucket.
	source *source

	// openMu guards isStopped, and is held while the store is opened.
	openMu    sync.Mutex
	isStopped bool
	// opened is closed once store is set. From then on, store can be read without a lock.
	opened chan struct{}
	store  *scoreStore
}

// scoreStore holds the attached scores, and those that wait for their exchange.
type scoreStore struct {
	// table stores a [scoring.Row] for each version of an attached score.
	table   *plainTable
	waiting *waiting.Set
}

func newScoreKeeper(
	options *Options, caches *caches, journal *journal, acquireOwnership func(context.Context) error,
) *scoreKeeper {
	k := &scoreKeeper{
		options:          options,
		journal:          journal,
		acquireOwnership: acquireOwnership,
		files:            newFileStore(table.ScoreFile, options.Bucket.Scores(), caches),
		opened:           make(chan struct{}),
	}
	k.source = &source{files: k.files, takeView: k.takeView, teamBy: options.TeamBy}
	return k
}

func (k *scoreKeeper) takeView(ctx context.Context, period table.TimeRange) (*view, error) {
	if store := k.current(); store != nil {
		return store.table.takeView(ctx, period)
	}
	blocks, err := k.files.listForQuery(ctx, period)
	return &view{blocks: blocks}, err
}

func (k *scoreKeeper) dir() string {
	return filepath.Join(k.options.Dir, objstore.ScoresName)
}

// resume opens the storage for scores if waiting.jsonl exists, which the first score on a volume creates.
func (k *scoreKeeper) resume() error {
	if _, err := os.Stat(filepath.Join(k.dir(), waitingName)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	_, err := k.open()
	return err
}

// openExisting opens the storage for scores if the volume or the bucket holds any, and otherwise returns nil.
func (k *scoreKeeper) openExisting(ctx context.Context) (*scoreStore, error) {
	if store := k.current(); store != nil {
		return store, nil
	}
	invalidate(k.files.bucket)
	months, err := k.files.months(ctx)
	if err != nil || len(months) == 0 {
		return nil, err
	}
	return k.open()
}

func (k *scoreKeeper) open() (*scoreStore, error) {
	k.openMu.Lock()
	defer k.openMu.Unlock()
	if k.isStopped {
		return nil, head.ErrClosed
	}
	if store := k.current(); store != nil {
		return store, nil
	}

	options := *k.options
	options.Dir = k.dir()
	options.SegmentBytes /= scoreSegmentDivisor
	options.JoinWindow = DefaultJoinWindow
	options.Logger = options.Logger.Named("scores")
	set, err := waiting.Open(waiting.Options{
		Path: filepath.Join(k.dir(), waitingName), Syncer: options.Syncer, MaxBytes: maxWaitingBytes, Logger: options.Logger,
	}, options.Now())
	if err != nil {
		return nil, err
	}
	rows, err := openPlainTable(tableConfig{
		options:          options,
		files:            k.files,
		acquireOwnership: k.acquireOwnership,
		journal:          k.journal,
		journalPrefix:    objstore.ScoresName + "/",
		// Scores carry no sequence numbers, so their IDs must be remembered as long as a redelivery is possible.
		duplicateWindow: redeliveryWindow,
	})
	if err != nil {
		return nil, fmt.Errorf("open the scores: %w", err)
	}
	k.store = &scoreStore{table: rows, waiting: set}
	close(k.opened)
	return k.store, nil
}

// current returns the storage for scores, or nil if it is not open.
func (k *scoreKeeper) current() *scoreStore {
	select {
	case <-k.opened:
		return k.store
	default:
		return nil
	}
}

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

// stop prevents the storage for scores from being opened from now on.
func (k *scoreKeeper) stop() {
	k.openMu.Lock()
	defer k.openMu.Unlock()
	k.isStopped = true
}
