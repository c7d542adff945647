/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"go.uber.org/zap"
	"golang.org/x/sync/semaphore"

	"github.com/sidenote-dev/sidenote/pkg/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/table/scoring"
)

const (
	headDirName = "head"
	// closeTimeout bounds the last flush. It must fit in terminationGracePeriodSeconds of config/table.
	closeTimeout = 20 * time.Second
)

// ErrOwned means that the bucket belongs to another table.
var ErrOwned = errors.New("the files are owned by another table server")

// DB is an inference table. It is safe for concurrent use.
type DB struct {
	table.Querier

	options Options
	engine  *query.Engine
	router  *router
	files   *fileStore
	models  *modelRegistry
	clock   *clockGuard

	head       *head.Head
	state      *stateFile
	flusher    *flusher
	purger     *purger
	retention  *retention
	compactor  *compactor
	tombstones *tombstoneStore
	// scores is nil in a table of scores.
	scores *scoreKeeper

	// resumedSegment was the newest segment at Open.
	resumedSegment uuid.UUID
	// hasResumedRows is true if the head had unflushed rows when it was opened.
	hasResumedRows bool
	// rewriteLock is held by erasures, retention and merges, which replace or delete files. It comes before writeLock.
	rewriteLock *semaphore.Weighted
	// writeLock is held by a flush.
	writeLock *semaphore.Weighted
	// segmentClosed tells Run that a segment is waiting for its flush.
	segmentClosed chan struct{}
	// cleanedDay is the last day on which cleanUp has succeeded. Only cleanUpDue uses it.
	cleanedDay time.Time
	// clockSavedAt is the reading that expireDue has saved last.
	clockSavedAt time.Time
	// publishedStatus is what publishStatus has written last.
	publishedStatus string
	// retentionDelay is the time.Duration by which retention stays behind the clock.
	retentionDelay atomic.Int64
	flushFailures  atomic.Uint64
	isClosed       atomic.Bool
}

var (
	_ table.Store    = (*DB)(nil)
	_ table.Appender = (*DB)(nil)
)

// Open opens or creates a table, and recovers its head. It does not contact the bucket. Call [DB.Run] next.
func Open(options Options) (*DB, error) {
	if err := options.validate(); err != nil {
		return nil, err
	}
	options.applyDefaults()
	// A directory in another format is refused before anything is created in it.
	if _, err := loadState(options.Dir, options.Syncer); err != nil {
		return nil, err
	}

	db := &DB{options: options, writeLock: semaphore.NewWeighted(1), segmentClosed: make(chan struct{}, 1)}
	db.rewriteLock = semaphore.NewWeighted(1)
	db.tombstones = newTombstoneStore(options.Dir, options.Syncer)
	if !options.isForScores() {
		db.scores = newScoreKeeper(db)
	}
	var err error
	db.head, err = head.Open(head.Options{
		Dir:          filepath.Join(options.Dir, headDirName),
		Syncer:       options.Syncer,
		SegmentBytes: options.SegmentBytes,
		FinalizeRow:  options.FinalizeRow,
		IsErased:     db.tombstones.matches,
		TeamBy:       options.TeamBy,
		OnCommit:     db.onCommit,
		OnCut:        db.requestFlush,
		Now:          options.Now,
		Logger:       options.Logger,
	})
	if err != nil {
		return nil, err
	}
	if err := db.assemble(); err != nil {
		return nil, errors.Join(err, db.head.Close())
	}
	return db, nil
}

// assemble runs once the head has locked the directory.
func (db *DB) assemble() (err error) {
	if db.state, err = loadState(db.options.Dir, db.options.Syncer); err != nil {
		return err
	}
	if err := db.state.ensureOwner(db.options.Now()); err != nil {
		return err
	}
	if db.resumedSegment, err = lastSegment(db.head); err != nil {
		return err
	}
	db.hasResumedRows = db.head.Stats().UnflushedRows > 0
	if db.options.isForScores() {
		db.files = db.options.parent.scores.files
	} else {
		db.files = newFileStore(db.options.Bucket, maxOpenBlocks)
	}
	if err := db.tombstones.load(); err != nil {
		return err
	}

	db.models = &modelRegistry{state: db.state}
	db.clock = loadClockGuard(db.options.Dir, db.options.Syncer)
	db.purger = &purger{head: db.head, bucket: db.options.Bucket, state: db.state}
	db.flusher = newFlusher(db.head, db.files, db.purger, &db.options)
	db.retention = &retention{
		head: db.head, flusher: db.flusher, files: db.files, purger: db.purger,
		logger: db.options.Logger, eraseFromHead: db.eraseFromHead,
	}
	db.compactor = newCompactor(db)
	db.engine = query.NewEngine(&source{files: db.files, takeView: db.flusher.takeView, teamBy: db.options.TeamBy})
	db.engine.OnUnreadable = db.options.OnUnreadable
	db.router = &router{Querier: db.engine, db: db}
	db.Querier = db.router
	if err := db.registerMetrics(); err != nil || db.options.isForScores() {
		return err
	}
	db.engine.Scores = db.scores.source
	return db.scores.resume()
}

// Close flushes all rows, for at most 20 seconds, and closes the files. Pending events, and the rows that could not be
// flushed, stay in the head for the next start. Run must have returned. Further calls do nothing.
func (db *DB) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	return db.close(ctx)
}

func (db *DB) close(ctx context.Context) error {
	if db.isClosed.Swap(true) {
		return nil
	}
	defer db.files.cache.close()

	err := db.flushHead(ctx)
	if err != nil {
		err = fmt.Errorf("unflushed rows stay in %s until the next start: %w", db.options.Dir, err)
	} else {
		db.compactor.completeInterrupted(ctx)
	}
	if !db.options.isForScores() {
		err = errors.Join(err, db.scores.close(ctx))
	}
	return errors.Join(err, db.head.Close())
}

// Append implements [table.Appender].
func (db *DB) Append(ctx context.Context, event *table.Event) error {
	return db.head.Append(ctx, event)
}

// ExpirePending makes a row of every pending event. It is for the end, when no more events will arrive.
func (db *DB) ExpirePending() error {
	now := db.options.Now()
	return db.head.ExpirePending(now, now)
}

// Flush writes all rows of the head to blocks. Pending events are not rows yet. After an error, the rows that were not
// flushed stay in the head.
func (db *DB) Flush(ctx context.Context) error {
	flushScores := func(store *scoreStore) error { return store.table.Flush(ctx) }
	return errors.Join(db.flushHead(ctx), db.scores.ifOpen(flushScores))
}

func (db *DB) flushHead(ctx context.Context) error {
	// If a full disk prevents the cut, flushing the closed segments is what makes room.
	return db.countFailure(errors.Join(db.head.CutSegment(), db.flushClosed(ctx)))
}

func (db *DB) flushClosed(ctx context.Context) error {
	if len(db.head.ClosedSegments()) == 0 {
		return nil
	}
	if err := checkPlausible(db.options.Now()); err != nil {
		return err
	}
	return db.changeBucket(ctx, func() error { return db.flusher.flushClosed(ctx) })
}

func (db *DB) countFailure(flushErr error) error {
	if flushErr != nil && !errors.Is(flushErr, context.Canceled) {
		db.flushFailures.Add(1)
	}
	return flushErr
}

// Erase implements [table.Store]. The events of an erased exchange are still known as duplicates, so a redelivery does
// not restore it. After an error, the result counts what is known to be erased, and the caller must repeat it.
func (db *DB) Erase(ctx context.Context, request table.EraseRequest) (table.Erasure, error) {
	if err := request.Validate(); err != nil {
		return table.Erasure{}, err
	}
	matcher, err := rowfilter.Compile(request.Filter)
	if err != nil {
		return table.Erasure{}, err
	}

	release, err := db.HoldScores(ctx)
	if err != nil {
		return table.Erasure{}, err
	}
	defer release()
	scores, err := scoring.Erase(ctx, db, []table.ScoreEraser{db}, request)
	if err != nil {
		return scores, err
	}

	e := db.newEraser(matcher, request)
	err = db.rewriteBucket(ctx, func() error {
		defer db.options.OnErase()
		defer db.engine.Purge()

		isCovered, remains, err := db.coverLateEvents(matcher)
		if err != nil {
			return err
		}
		err = e.run(ctx)
		e.result.CoversLateEvents = isCovered
		e.result.Remains = append(e.result.Remains, remains...)
		return err
	})
	e.result.AddScores(scores)
	if e.result.Exchanges > 0 {
		db.rememberAttributes(matcher.Filter())
	}
	e.result.KnowsAttributes = db.knowsAttributes(matcher.Filter())
	if others := db.options.Servers - 1; others > 0 && !request.AllServers {
		e.result.Remains = append(e.result.Remains,
			fmt.Sprintf("the unflushed exchanges of the other table servers (%d): run erase against each", others))
	}
	if err != nil {
		return e.result, fmt.Errorf("erase: %w", err)
	}
	db.options.Logger.Info("erased exchanges",
		zap.Int("exchanges", e.result.Exchanges), zap.String("reason", request.Reason))
	return e.result, nil
}

// eraseFromHead deletes and counts the matching pending events, and flushes all rows, so that what else matches is in
// blocks. Both steps share the write lock, or another flush could take the segments and keep its error to itself.
func (db *DB) eraseFromHead(ctx context.Context, matcher *rowfilter.Matcher) (erased int, err error) {
	err = db.changeBucket(ctx, func() error {
		// Pending events go first. One that is joined meanwhile is then a row in a closed segment.
		erased, err = db.head.ErasePending(matcher)
		// If a full disk has made that fail, the flush makes room.
		return errors.Join(err, db.flusher.flushClosed(ctx))
	})
	return erased, err
}

// ServerInfo implements [table.Store].
func (db *DB) ServerInfo(context.Context) (table.ServerInfo, error) {
	return table.ServerInfo{ID: db.state.get().Owner, Shard: db.options.Shard, Servers: db.options.Servers}, nil
}

// Completeness implements [table.Store].
func (db *DB) Completeness(ctx context.Context, since time.Time) ([]table.Completeness, error) {
	if err := membudget.Reserve(ctx, db.head.CompletenessBytes()); err != nil {
		return nil, err
	}
	return db.head.Completeness(since, db.options.Now())
}

// LatestTime returns the last reading of the clock, also from before a restart. While the clock is in doubt because it
// has gone back, it returns the trusted time instead. It is zero for a new table.
func (db *DB) LatestTime() time.Time {
	return db.clock.current().latest()
}

// AcquireOwnership makes this table the owner of its bucket. The error matches [ErrOwned] if another table is. Of two
// owners, one would flush what the other has erased.
func (db *DB) AcquireOwnership(ctx context.Context) error {
	if db.options.isForScores() {
		invalidate(db.options.Bucket)
		return db.options.parent.AcquireOwnership(ctx)
	}
	candidate := db.state.get().Owner
	owner, err := db.options.Bucket.AcquireOwnership(ctx, candidate)
	if err != nil {
		return fmt.Errorf("acquire ownership of the bucket: %w", err)
	}
	if owner != candidate {
		return fmt.Errorf("%w (%.200s): give each table server its own bucket or prefix. "+
			"If the other one no longer exists, delete the object %s", ErrOwned, owner, objstore.OwnerName)
	}
	return nil
}

// rewriteBucket calls change with the rewrite lock, if this table owns the bucket. Flushes go on meanwhile.
func (db *DB) rewriteBucket(ctx context.Context, change func() error) error {
	if err := db.rewriteLock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer db.rewriteLock.Release(1)
	if err := db.AcquireOwnership(ctx); err != nil {
		return err
	}
	return change()
}

// changeBucket calls change with the write lock, if this table owns the bucket.
func (db *DB) changeBucket(ctx context.Context, change func() error) error {
	if err := db.writeLock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer db.writeLock.Release(1)
	if err := db.AcquireOwnership(ctx); err != nil {
		return err
	}
	return change()
}
