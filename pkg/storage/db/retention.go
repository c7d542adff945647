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
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/table/rowset"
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

func (r *retentionEnforcer) deleteFiles(ctx context.Context, isExpired *rowfilter.Matcher) error {
	files, err := r.purger.listSettled(ctx, isExpired.TimeRange(), allTeams())
	if err != nil {
		return err
	}

	var errs []error
	// wholeFiles are deleted. mixedFiles belong to no day, so only their expired rows are removed.
	var wholeFiles, mixedFiles []removal
	for _, f := range files {
		if _, hasDay := f.name.Day(); hasDay {
			if f.name.MayMatch(isExpired) {
				wholeFiles = append(wholeFiles, removal{file: f})
			}
			continue
		}
		rows, err := r.selectExpired(ctx, f, isExpired)
		if err != nil {
			errs = append(errs, r.skipUnreadable(err))
		} else if len(rows) > 0 {
			mixedFiles = append(mixedFiles, removal{file: f, rows: rows})
		}
	}

	all := slices.Concat(mixedFiles, wholeFiles)
	if err := r.recordExpiry.recordRemovals(ctx, r.files, all); err != nil {
		return err
	}
	changing := affectedFiles(all)
	scheduleErr := r.purger.schedule(changing)
	for _, expired := range wholeFiles {
		if err := r.files.delete(ctx, expired.file); err != nil {
			errs = append(errs, fmt.Errorf("delete %s: %w", expired.file.name, err))
		}
	}
	if isVolumeFull(scheduleErr) {
		// Try again to record the files for a purge, now that the deletions have freed disk space.
		scheduleErr = r.purger.schedule(changing)
	}
	for _, mixed := range mixedFiles {
		errs = append(errs, r.skipUnreadable(mixed.apply(ctx, r.files)))
	}
	return errors.Join(scheduleErr, summarize(errs))
}

// selectExpired returns the expired rows of a file. It bypasses the cache, which may hold an older version.
func (r *retentionEnforcer) selectExpired(
	ctx context.Context, f file, isExpired *rowfilter.Matcher,
) (rowset.Selection, error) {
	opened, err := r.files.openFresh(ctx, f)
	if err != nil {
		return nil, err
	}
	defer opened.Close()
	return isExpired.Select(ctx, opened, rowset.AllRows(opened))
}

func isVolumeFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// skipUnreadable logs the error of an unreadable file and returns nil, because a retry cannot help.
func (r *retentionEnforcer) skipUnreadable(err error) error {
	if _, isUnreadable := table.AsUnreadable(err); isUnreadable {
		r.logger.Warn("cannot apply retention to a file; restore or delete it", zap.Error(err))
		return nil
	}
	return err
}
