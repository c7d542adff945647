/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

// retentionEnforcer deletes the days before a cutoff, or only their bodies. retentionScheduler chooses the day.
type retentionEnforcer struct {
	head    *head.Head
	files   *fileStore
	state   *stateFile
	flusher *flusher
	purger  *versionPurger
	eraser  *eraser
	logger  *zap.Logger
	// recordExpiry receives the days that are about to be deleted. It may be nil.
	recordExpiry dayRecorder

	// skipped collects the files that the running clean-up cannot read, and numFailed counts those that it cannot rewrite.
	skipped   table.UnreadableFiles
	numFailed int
	// numBlocked counts both kinds of files for the last clean-up.
	numBlocked atomic.Int64
}

// deleteBefore deletes all data from before a midnight, and needs the rewrite lock. Every step runs even if an earlier
// one fails, because a full disk makes most of them fail until the files are deleted.
func (r *retentionEnforcer) deleteBefore(ctx context.Context, cutoff time.Time) error {
	isExpired, err := rowfilter.Compile(table.Filter{Until: cutoff})
	if err != nil {
		return err
	}
	return errors.Join(
		r.flushExpired(ctx, isExpired, isExpired),
		r.deleteFiles(ctx, isExpired),
		r.purger.endGracePeriod(isExpired),
		r.head.ExpireQuarantine(cutoff),
		r.head.ForgetLostRows(cutoff),
	)
}

// flushExpired flushes the head, and drops the pending events that isDropped matches. It does nothing unless the head
// may hold expired data. Without that check, each retry of retention would write a tiny block.
func (r *retentionEnforcer) flushExpired(ctx context.Context, isExpired, isDropped *rowfilter.Matcher) error {
	if !r.head.MayContain(isExpired.TimeRange()) {
		return nil
	}
	_, err := r.flusher.eraseFromHead(ctx, isDropped.Matches)
	return err
}

// deleteFiles deletes the files whose whole period has expired, without reading them. It then rewrites the files that
// also span later days.
func (r *retentionEnforcer) deleteFiles(ctx context.Context, isExpired *rowfilter.Matcher) error {
	files, err := r.purger.listSettled(ctx, isExpired.TimeRange(), allTeams())
	if err != nil {
		return err
	}
	isPartlyExpired := func(name block.Name) bool { return !isExpired.TimeRange().Contains(name.TimeRange()) }
	var expired []file
	var days []string
	for _, f := range files {
		if !isPartlyExpired(f.name) {
			expired = append(expired, f)
			for _, midnight := range f.name.Days() {
				days = append(days, formatDay(midnight))
			}
		}
	}
	if r.recordExpiry != nil {
		if err := r.recordExpiry(ctx, days); err != nil {
			return err
		}
	}

	var errs []error
	scheduleErr := r.purger.schedule(expired)
	for _, f := range expired {
		if err := r.files.delete(ctx, f); err != nil {
			errs = append(errs, fmt.Errorf("delete %s: %w", f.name, err))
		}
	}
	if isVolumeFull(scheduleErr) {
		// Try again to record the files for a purge, now that the deletions have freed disk space.
		scheduleErr = r.purger.schedule(expired)
	}
	if len(expired) < len(files) {
		job := r.eraser.newJob(eraseTarget{matcher: isExpired, includes: isPartlyExpired, recordDays: r.recordExpiry})
		errs = append(errs, r.rewriteFiles(ctx, job))
	}
	return errors.Join(scheduleErr, summarize(errs))
}

// rewriteFiles runs a job on as many files as it can, and remembers the others. It needs the rewrite lock.
func (r *retentionEnforcer) rewriteFiles(ctx context.Context, job *eraseJob) error {
	job.triesAllFiles = true
	err := job.eraseFiles(ctx)
	r.skipped.Add(job.skipped...)
	r.numFailed += len(job.failures)
	return err
}

func isVolumeFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// reportBlocked ends a clean-up. An unreadable file is no error, because only the operator can mend it.
func (r *retentionEnforcer) reportBlocked() {
	for _, file := range r.skipped {
		r.logger.Warn("cannot apply retention to a file, so its expired rows or bodies remain", zap.Error(file))
	}
	r.numBlocked.Store(int64(len(r.skipped) + r.numFailed))
	r.skipped, r.numFailed = nil, 0
}
