/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"
	"time"
	"uuid"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// maxCompactionInterval is the time between two runs of compaction, unless flushes are more frequent.
	maxCompactionInterval = 5 * time.Minute
	// quietFlushes is how many flush intervals a past day or month must go without a flush before all its blocks are
	// merged.
	quietFlushes = 2
	// maxUnpurged limits how many merge inputs may wait for the deletion of their old versions, because each save of
	// state.json lists them all. At the limit, the versions are deleted without the usual grace period for running
	// queries. That happens, for example, when the files of over 120 teams are merged at once.
	maxUnpurged = 2048
	// maxRetryRounds bounds the runs of compaction between two attempts at a merge that keeps failing.
	maxRetryRounds = 64
	// shortRetentionDays is the retention up to which months are not merged. Such a table has few days anyway, and
	// retention would soon rewrite each merged file daily. A body retention of this length only postpones the merge.
	shortRetentionDays = 62
)

func isShortRetention(days int) bool {
	return days > 0 && days <= shortRetentionDays
}

// compactor merges the blocks that this table has written. Calls of its methods must not be concurrent.
//
// It merges within each day, and across days only after their month has ended. Another engine that reads the files can
// count the rows of a running merge twice, and this order keeps the ended days of the open month exact.
//
// A merge takes effect when the merged block is stored: readers then ignore the inputs that its footer names. Deleting
// the inputs only frees space, and the next round repeats it after a crash.
type compactor struct {
	options *Options
	head    *head.Head
	files   *fileStore
	lock    *bucketLock
	flusher *flusher
	purger  *versionPurger
	periods *uncompactedPeriods
	// origin is the ID of one of this server's segments. Its last 4 bytes identify the blocks that this server wrote.
	origin uuid.UUID

	// sizes caches the sizes of the blocks of each uncompacted period.
	sizes map[calendarPeriod]map[objstore.Object]block.Size
	// refused holds the blocks that cannot be merged, because they are corrupt or contain unknown columns.
	refused map[objstore.Object]bool
	// retries holds the backoff of each failed merge, by the name of its oldest input.
	retries map[block.Name]retry
	// round counts the runs of compaction. The backoff of a failed merge is measured in these runs.
	round int
	// unpurged maps each file whose old versions await deletion to the start of its grace period. That is the time of the
	// file's merge, or of the restart if the server has restarted since.
	unpurged map[string]time.Time
	// interrupted is the period whose compaction was canceled, as by a shutdown. It is empty if there is none.
	interrupted calendarPeriod
	// bodyCutoff is the table.Timestamp before which this process has last expired bodies. Retention sets it.
	bodyCutoff atomic.Int64

	merges, failures atomic.Uint64
}

// retry is the backoff of a failed merge. Each attempt can take minutes and fill the volume.
type retry struct {
	// delay doubles with each failure. notBefore is when the next attempt is due. Both count runs of compaction.
	delay, notBefore int
}

// compactAll merges all that it can now. It does not wait for late rows, for backoffs, or for running queries.
func (c *compactor) compactAll(ctx context.Context) error {
	clear(c.retries)
	return errors.Join(c.runRound(ctx, time.Now()), c.purge(ctx, 0))
}

// compactDue runs one round of background compaction.
func (c *compactor) compactDue(ctx context.Context) error {
	return c.runRound(ctx, time.Now().Add(-quietFlushes*c.options.FlushInterval))
}

// runRound compacts each uncompacted period once. It fully merges a past period that has had no flush since quietSince.
func (c *compactor) runRound(ctx context.Context, quietSince time.Time) error {
	c.round++
	var grace time.Duration
	if _, isCatalog := c.files.bucket.(objstore.Catalog); isCatalog {
		grace = objstore.MaxQueryDuration
	}
	errs := []error{c.purge(ctx, grace)}
	for _, period := range c.periods.list() {
		isOver := period.times().Max < table.NewTimestamp(c.options.Now())
		isSettled := isOver && !c.periods.hasFlushSince(period, quietSince)
		var err error
		switch {
		case period.isMonth() && !isSettled:
		case period.isMonth() && isShortRetention(c.options.RetentionDays):
			err = c.periods.remove(period)
		case period.isMonth() && c.awaitsBodyExpiry(period):
		default:
			err = c.compactPeriod(ctx, period, isSettled)
		}
		if ctx.Err() != nil {
			c.interrupted = period
			return ctx.Err()
		}
		if err != nil {
			c.failures.Add(1)
			errs = append(errs, fmt.Errorf("compact %s: %w", period, err))
		}
	}
	return summarize(errs)
}

// awaitsBodyExpiry reports whether a month has bodies that will soon expire. The clock cannot tell: until retention has
// run, the files may be too large to merge, and the month would leave the compaction list unmerged.
func (c *compactor) awaitsBodyExpiry(month calendarPeriod) bool {
	return isShortRetention(c.options.BodyRetentionDays) && int64(month.times().Max) >= c.bodyCutoff.Load()
}

// completeInterrupted deletes the inputs of a merge that the shutdown interrupted. Otherwise other programs would see
// their rows twice until the next start. A failure is only logged, because a crash has the same effect.
func (c *compactor) completeInterrupted(ctx context.Context) {
	if c.interrupted == "" {
		return
	}
	if _, err := c.listOwn(ctx, c.interrupted); err != nil {
		c.options.Logger.Warn("the inputs of a merge may remain until the next start", zap.Error(err))
	}
}

// compactPeriod merges a period's blocks until no merge is due. After a failure, it still tries the other planned merges.
func (c *compactor) compactPeriod(ctx context.Context, period calendarPeriod, isSettled bool) error {
	for ctx.Err() == nil {
		own, err := c.listOwn(ctx, period)
		if err != nil {
			return err
		}
		candidates, err := c.measure(ctx, period, own.mergeable)
		if err != nil {
			return err
		}
		merges := planMerges(candidates, isSettled)
		if len(merges) == 0 && isSettled {
			return c.finishPeriod(ctx, period, own)
		}
		isPostponed := func(inputs []file) bool { return c.round < c.retries[inputs[0].name].notBefore }
		if merges = slices.DeleteFunc(merges, isPostponed); len(merges) == 0 {
			return nil
		}

		var errs []error
		for _, inputs := range merges {
			if err := c.merge(ctx, inputs); err != nil && ctx.Err() == nil {
				c.postpone(inputs)
				errs = append(errs, err)
			}
		}
		if len(errs) > 0 {
			return summarize(errs)
		}
	}
	return ctx.Err()
}

func (c *compactor) postpone(inputs []file) {
	delay := min(max(2*c.retries[inputs[0].name].delay, 1), maxRetryRounds)
	c.retries[inputs[0].name] = retry{delay: delay, notBefore: c.round + delay}
}

// ownBlocks lists the blocks within one period that this server has written, and so may merge.
type ownBlocks struct {
	mergeable fileList
	// isFlushing means that some blocks were left out because their segment is still in the head.
	isFlushing bool
	// hasSuperseded means that the inputs of an interrupted merge still exist.
	hasSuperseded bool
}

// listOwn deletes the inputs of a period's interrupted merges, and returns this table's blocks within the period.
func (c *compactor) listOwn(ctx context.Context, period calendarPeriod) (ownBlocks, error) {
	own, err := c.readOwn(ctx, period)
	if err != nil || !own.hasSuperseded {
		return own, err
	}
	err = c.flusher.catchUpAndRewrite(ctx, func() error {
		listed, err := c.purger.completeMerges(ctx, period.times(), allTeams())
		c.purgeLater(objectNames(listed.superseded))
		return err
	})
	return own, err
}

func (c *compactor) readOwn(ctx context.Context, period calendarPeriod) (ownBlocks, error) {
	listed, err := c.files.list(ctx, period.times())
	if err != nil {
		return ownBlocks{}, err
	}
	// Read the head after listing the bucket. If a listed block's segment has left the head, its flush is complete.
	snapshot, err := c.head.Snapshot()
	if err != nil {
		return ownBlocks{}, err
	}
	defer snapshot.Release()

	own := ownBlocks{hasSuperseded: len(listed.superseded) > 0}
	for _, f := range listed.blocks {
		switch segment := f.name.Segment(); {
		case segment == uuid.Nil() || !block.HaveSameOrigin(segment, c.origin):
		case !period.times().Contains(f.name.TimeRange()):
		case snapshot.Segment(segment) != nil:
			own.isFlushing = true
		default:
			own.mergeable = append(own.mergeable, f)
		}
	}
	return own, nil
}

// measure returns the blocks with their sizes, except those that cannot be merged. It reads each footer only once.
func (c *compactor) measure(ctx context.Context, period calendarPeriod, blocks fileList) ([]candidate, error) {
	var candidates []candidate
	sizes := make(map[objstore.Object]block.Size, len(blocks))
	for _, f := range blocks {
		size, isKnown := c.sizes[period][f.object]
		if !isKnown && !c.refused[f.object] {
			opened, err := c.open(ctx, f, someColumns)
			if err := c.refuseIfUnreadable([]file{f}, err); err != nil {
				return nil, err
			}
			if opened != nil {
				size = opened.Size()
				_ = opened.Close() // The file was only read, so an error loses nothing.
			}
		}
		if !c.refused[f.object] {
			sizes[f.object] = size
			candidates = append(candidates, candidate{file: f, size: size})
		}
	}
	c.sizes[period] = sizes
	return candidates, nil
}

// open opens a merge input. It bypasses the cache, which may hold an older version.
func (c *compactor) open(ctx context.Context, f file, needed access) (*block.Block, error) {
	opened, err := c.files.openFresh(ctx, f, needed)
	if err == nil && opened.HasUnknownColumns() {
		_ = opened.Close() // The file was only read, so an error loses nothing.
		return nil, &table.UnreadableError{File: c.files.bucket.Path(f.object), Reason: "a merge would drop some columns"}
	}
	return opened, err
}

// refuseIfUnreadable excludes an input from all merges if err reports it as unreadable. It returns any other error.
func (c *compactor) refuseIfUnreadable(inputs []file, err error) error {
	unreadable, isUnreadable := table.AsUnreadable(err)
	if !isUnreadable {
		return err
	}
	i := slices.IndexFunc(inputs, func(f file) bool { return c.files.bucket.Path(f.object) == unreadable.File })
	if i < 0 && len(inputs) > 1 {
		return err
	}
	c.refused[inputs[max(i, 0)].object] = true
	c.options.Logger.Warn("leaving a file out of compaction", zap.Error(err))
	return nil
}

// merge replaces the inputs with one block. The rewrite lock keeps this table's erasures out. Another server can erase
// from an input meanwhile, and the commit then fails.
func (c *compactor) merge(ctx context.Context, inputs []file) error {
	if len(c.unpurged) >= maxUnpurged {
		if err := c.purge(ctx, 0); err != nil {
			return err
		}
	}
	err := c.flusher.catchUpAndRewrite(ctx, func() error {
		blocks := make([]*block.Block, len(inputs))
		for i, input := range inputs {
			opened, err := c.open(ctx, input, mostColumns)
			if err != nil {
				return c.refuseIfUnreadable([]file{input}, err)
			}
			defer opened.Close()
			blocks[i] = opened
		}
		return c.refuseIfUnreadable(inputs, c.swap(ctx, inputs, blocks))
	})
	if err != nil {
		return fmt.Errorf("merge %d files of %s: %w", len(inputs), inputs[0].name.Partition(), err)
	}
	return nil
}

func (c *compactor) swap(ctx context.Context, inputs []file, blocks []*block.Block) error {
	merge, err := block.NewMerge(blocks)
	if err != nil {
		return err
	}
	// Schedule a purge of the output too: an interrupted upload leaves a copy of the rows that no listing shows.
	copies := append(slices.Clip(inputs), file{name: merge.Name(), object: objstore.Object{Name: merge.Name().String()}})
	defer c.purgeLater(objectNames(copies))
	if err := c.purger.scheduleMerge(copies); err != nil {
		return err
	}
	write := func(w io.Writer) error { return merge.Write(ctx, w, c.files.kind) }
	if err := c.files.swap(ctx, inputs, merge.Name(), write); err != nil {
		return err
	}
	c.merges.Add(1)
	return nil
}

// finishPeriod takes a past period off the compaction list, unless it is being flushed to, or its blocks differ from
// the earlier listing (before).
func (c *compactor) finishPeriod(ctx context.Context, period calendarPeriod, before ownBlocks) error {
	return c.lock.betweenFlushes(ctx, func() error {
		own, err := c.readOwn(ctx, period)
		if err != nil || own.isFlushing || !slices.Equal(own.mergeable, before.mergeable) {
			return err
		}
		delete(c.sizes, period)
		maps.DeleteFunc(c.retries, func(name block.Name, _ retry) bool { return period.times().Contains(name.TimeRange()) })
		return c.periods.remove(period)
	})
}

// purgeLater starts the grace period of files that are scheduled for a purge.
func (c *compactor) purgeLater(names []string) {
	for _, name := range names {
		c.unpurged[name] = c.options.Now()
	}
}

// purge deletes the old versions of the merge inputs that were deleted at least grace ago, because they hold personal
// data. Versions that cannot be deleted, as under Object Lock, are left to the daily purge.
func (c *compactor) purge(ctx context.Context, grace time.Duration) error {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(c.unpurged)), func(name string) bool {
		return grace > 0 && c.options.Now().Sub(c.unpurged[name]) < grace
	})
	if len(names) == 0 {
		return nil
	}
	return c.flusher.catchUpAndRewrite(ctx, func() error {
		remains, err := c.purger.purgeNames(ctx, names, allTeams(), grace)
		if err != nil {
			return err
		}
		for _, name := range names {
			delete(c.unpurged, name)
		}
		scheduled := c.purger.scheduled()
		purged := sortedDifference(names, scheduled)
		failed := sortedDifference(names, purged)
		if len(failed) == 0 {
			return nil
		}

		c.options.Logger.Warn(
			"old versions of merged files remain in the bucket; allow deleting versions, or add a lifecycle rule",
			zap.Int("files", len(failed)), zap.Strings("example", remains[:min(len(remains), 1)]))
		return c.purger.state.update(func(s *state) {
			s.MergePurges = sortedDifference(s.MergePurges, failed)
			// Retry the failed purges later, unless over maxUnpurged files are waiting: the list would then grow with every
			// merge. An erasure still reports the old versions that are left behind.
			if len(scheduled) <= maxUnpurged {
				s.Purges = sortedUnion(s.Purges, failed)
			}
		})
	})
}
