/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// idleInterval is the time without a seal after which one is written anyway.
	idleInterval = time.Hour
	// shutdownSealTimeout is short, because no data depends on that seal.
	shutdownSealTimeout = 5 * time.Second
)

// PublicKey returns the key that checks the table's seals.
func (db *DB) PublicKey() *seal.PublicKey {
	return db.sealer.key.Public()
}

// PreviousKeys returns the public keys that the directory has had before. They are only as trustworthy as the
// directory, so there are none if the signing key is kept elsewhere.
func (db *DB) PreviousKeys() []*seal.PublicKey {
	if db.options.SigningKeyFile != "" {
		return nil
	}
	return db.previousKeys
}

// LastSeal returns the last seal that this table is known to have written. It is zero if there is none.
func (db *DB) LastSeal() seal.Link {
	return db.sealer.current().Last
}

// IsUnfinished reports whether this table has yet to write or remove the rows of a seal, or may have.
func (db *DB) IsUnfinished(key *seal.PublicKey, sequence uint64) bool {
	if key.String() != db.PublicKey().String() {
		return false
	}
	chain := db.sealer.current()
	return sequence > chain.Last.Sequence ||
		slices.ContainsFunc(chain.Unfinished, func(u unfinishedSeal) bool { return u.Sequence == sequence })
}

// Bucket returns the bucket that has the table's files and seals. The caller must not change them.
func (db *DB) Bucket() objstore.Bucket {
	return db.options.Bucket
}

// sealDue completes the removals that a crash or an error has interrupted, and seals a loss or an idle hour.
func (db *DB) sealDue(ctx context.Context) error {
	isUnfinished := !db.sealer.isCaughtUp() ||
		slices.ContainsFunc(db.sealer.current().Unfinished, unfinishedSeal.isRemoval)
	if !isUnfinished && !db.sealer.hasUnsealedLoss() && !db.isIdle() {
		return nil
	}
	if err := checkPlausible(db.options.Now()); err != nil {
		return err
	}

	var err error
	if isUnfinished {
		err = db.rewriteBucket(ctx, func() error { return db.completeRemovals(ctx) })
	}
	if db.sealer.hasUnsealedLoss() {
		err = errors.Join(err, db.sealMark(ctx, seal.KindLoss))
	}
	if db.isIdle() {
		err = errors.Join(err, db.sealMark(ctx, seal.KindIdle))
	}
	return err
}

func (db *DB) sealMark(ctx context.Context, kind seal.Kind) error {
	return db.changeBucket(ctx, func() error { return db.sealer.mark(ctx, seal.Header{Kind: kind}) })
}

func (db *DB) isIdle() bool {
	last := db.sealer.current().LastTime
	// A key that replaces another gets its first seal at once, because a key without seals is a discrepancy.
	if last.IsZero() && len(db.previousKeys) == 0 {
		last = db.openedAt
	}
	return db.options.Now().Sub(last).Abs() >= idleInterval
}

// sealShutdown only logs a failure. The chain then ends as it does after a crash.
func (db *DB) sealShutdown(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, shutdownSealTimeout)
	defer cancel()
	err := checkPlausible(db.options.Now())
	if err == nil {
		err = db.sealMark(ctx, seal.KindShutdown)
	}
	if err != nil {
		db.options.Logger.Warn("failed to seal the shutdown", zap.Error(err))
	}
}

// completeRemovals removes the rows that unfinished seals list. It needs the rewrite lock.
func (db *DB) completeRemovals(ctx context.Context) error {
	if err := db.sealer.catchUp(ctx); err != nil {
		return err
	}
	isFlush := func(u unfinishedSeal) bool { return !u.isRemoval() }
	unfinished := slices.DeleteFunc(slices.Clone(db.sealer.current().Unfinished), isFlush)
	if len(unfinished) == 0 {
		return nil
	}
	// A head that was restored from a backup can have those rows.
	if oldest := db.head.Stats().OldestOpen; !oldest.IsZero() && !oldest.After(db.openedAt) {
		if err := db.head.CutSegment(); err != nil {
			return err
		}
	}
	// If the flush fails, the rows in the other files still go, but no seal is finished.
	flushErr := db.flushClosed(ctx)

	defer db.options.OnErase()
	defer db.engine.Purge()
	for _, next := range unfinished {
		isNext := func(u unfinishedSeal) bool { return u == next }
		listed, err := db.sealer.readUnfinished(ctx, isNext)
		if err == nil {
			err = db.removeListed(ctx, listed)
		}
		if err != nil {
			return fmt.Errorf("remove the rows of seal %d: %w", next.Sequence, err)
		}
		if flushErr == nil {
			db.sealer.finish(isNext)
		}
	}
	return errors.Join(flushErr, db.purgeAll(ctx))
}

func (db *DB) removeListed(ctx context.Context, listed *listedRows) error {
	blocks, err := db.flusher.listSettled(ctx, allTimes)
	if err != nil {
		return err
	}
	isListed := make(map[seal.RowID]bool, len(listed.counts))
	for entry := range listed.counts {
		isListed[entry.ID] = true
	}
	selectListed := func(ctx context.Context, set table.RowSet) (selected table.Selection, err error) {
		candidates, err := set.Match(ctx, table.SaltColumn, table.AllRows(set), func(salt table.Value) bool {
			return isListed[seal.NewRowID(salt.Text)]
		})
		if err != nil {
			return nil, err
		}
		err = seal.HashRows(ctx, set, candidates, func(row seal.Row) {
			if listed.counts[row.Entry] > 0 {
				selected = append(selected, row.Number)
			}
		})
		return selected, err
	}

	for _, f := range blocks {
		if !listed.mayBeIn(f.name) {
			continue
		}
		err := db.removeSelected(ctx, f, selectListed)
		if _, isUnreadable := table.AsUnreadable(err); isUnreadable {
			db.options.Logger.Warn("cannot remove erased rows from a file; restore or delete it", zap.Error(err))
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (db *DB) removeSelected(ctx context.Context, f file, selectRows rowSelector) error {
	rows, err := selectInFile(ctx, db.files, f, selectRows)
	if err != nil || len(rows) == 0 {
		return err
	}
	if err := db.purger.schedule([]file{f}); err != nil {
		return err
	}
	return removal{file: f, rows: rows}.apply(ctx, db.files, db.sealer)
}

// mayBeIn goes by the day alone, because a merge or another engine can have moved the rows to another file.
func (l *listedRows) mayBeIn(name block.Name) bool {
	day := seal.FileDay(name.Day())
	return day == seal.AnyDay || l.days[day]
}

// expire writes a checkpoint for the days before a midnight, whose files must be gone, and deletes the seals that are
// no longer needed.
func (s *sealer) expire(ctx context.Context, cutoff time.Time) error {
	if s.isOff {
		return nil
	}
	if err := s.catchUp(ctx); err != nil {
		return err
	}
	// Without a seal there is nothing to account for, and nothing has vouched for the clock.
	files, err := s.chain.List(ctx)
	if err != nil || len(files) == 0 {
		return err
	}
	checkpoint := seal.Checkpoint{Cutoff: seal.NewDay(cutoff)}
	checkpoint.Expired, err = s.lastExpired(ctx, files, s.current().Checkpoint.Expired, checkpoint.Cutoff)
	if err != nil {
		return err
	}
	// An earlier checkpoint with the same cutoff does not cover the rows that were sealed after it.
	if err := s.mark(ctx, seal.Header{Kind: seal.KindCheckpoint, Checkpoint: &checkpoint}); err != nil {
		return err
	}

	for _, file := range files {
		if file.Sequence == 0 || file.Sequence > checkpoint.Expired.Sequence {
			continue
		}
		if err := s.bucket.Delete(ctx, file.Object); err != nil {
			// Under object lock this is expected, and the later seals are locked for longer.
			s.logger.Warn("cannot delete an expired seal; will retry tomorrow", zap.Error(err))
			break
		}
	}
	return ctx.Err()
}

// lastExpired returns the end of the run of seals after last that are older than cutoff, and list only older rows. A
// gap or an invalid seal therefore stays visible until a seal after it expires. So does a seal from the future.
func (s *sealer) lastExpired(
	ctx context.Context, files []seal.File, last seal.Link, cutoff seal.Day,
) (seal.Link, error) {
	isRetained := func(group seal.Group) bool { return group.Day >= cutoff }
	for _, file := range files {
		if file.Sequence <= last.Sequence {
			continue
		}
		found, err := s.chain.Read(ctx, file.Sequence)
		if errors.Is(err, seal.ErrAltered) {
			continue
		}
		if err != nil {
			return seal.Link{}, err
		}
		if slices.ContainsFunc(found.Groups, isRetained) {
			break
		}
		if found.Time.After(s.now()) {
			continue
		}
		if seal.NewDay(found.Time) >= cutoff {
			break
		}
		last = found.Link()
	}
	return last, nil
}
