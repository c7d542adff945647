/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// expireBodiesBefore removes the bodies of the rows from before a midnight, and purges their old copies. Every step
// runs even if an earlier one fails. The first call can rewrite a year, so it takes the rewrite lock for one group of
// files at a time.
func (r *retentionEnforcer) expireBodiesBefore(ctx context.Context, cutoff time.Time) error {
	isExpired, err := rowfilter.Compile(table.Filter{Until: cutoff})
	if err != nil {
		return err
	}
	// Drop no pending events. Dropping one would lose its exchange, and flushing it would split the exchange.
	matchesNothing, err := rowfilter.Compile(table.Filter{Scope: &table.Scope{}})
	if err != nil {
		return err
	}
	err = errors.Join(
		r.flusher.catchUpAndRewrite(ctx, func() error { return r.flushExpired(ctx, isExpired, matchesNothing) }),
		r.expireBodiesInFiles(ctx, isExpired),
		r.flusher.catchUpAndRewrite(ctx, func() error { return r.purgeBodies(ctx, isExpired) }),
		r.head.ExpireQuarantine(cutoff),
	)
	if err != nil {
		return fmt.Errorf("expire bodies: %w", err)
	}
	return nil
}

// expireBodiesInFiles rewrites the blocks that hold expired bodies, grouped by their last day. It skips a group that is
// unchanged since it was found free of bodies. Remembering only the last finished day would not do, because a late
// row, a merge or a restore can add files to an older day.
func (r *retentionEnforcer) expireBodiesInFiles(ctx context.Context, isExpired *rowfilter.Matcher) error {
	invalidate(r.files.bucket)
	files, err := r.files.listBlocks(ctx, isExpired.TimeRange())
	if err != nil {
		return err
	}
	groups := make(map[calendarPeriod][]objstore.Object)
	for _, f := range files {
		groups[lastDay(f.name)] = append(groups[lastDay(f.name)], f.object)
	}

	known := r.state.get().DaysWithoutBodies
	var digests []string
	var errs []error
	for _, day := range slices.Sorted(maps.Keys(groups)) {
		if digest := digestObjects(groups[day]); slices.Contains(known, digest) {
			digests = append(digests, digest)
			continue
		}
		unchanged, err := r.expireBodiesInGroup(ctx, day, isExpired)
		if err != nil {
			errs = append(errs, fmt.Errorf("rewrite the files of %s: %w", day, err))
		}
		// A file that ends after the cutoff has bodies that expire later.
		if isExpired.TimeRange().Contains(day.times()) {
			digests = append(digests, digestObjects(unchanged))
		}
	}
	if slices.Equal(digests, known) {
		return summarize(errs)
	}
	return errors.Join(summarize(errs), r.state.update(func(s *state) { s.DaysWithoutBodies = digests }))
}

func lastDay(name block.Name) calendarPeriod {
	return slices.Max(fileDays(name))
}

// expireBodiesInGroup rewrites the files that end on one day. It returns those that held no expired body, also after
// an error.
func (r *retentionEnforcer) expireBodiesInGroup(
	ctx context.Context, day calendarPeriod, isExpired *rowfilter.Matcher,
) (unchanged []objstore.Object, err error) {
	period := isExpired
	if day != anyTime {
		period, err = rowfilter.Compile(table.Filter{Since: day.times().Min.Time(), Until: (day.times().Max + 1).Time()})
		if err != nil {
			return nil, err
		}
	}
	isInGroup := func(name block.Name) bool { return lastDay(name) == day && name.MayMatch(isExpired) }
	job := r.eraser.newJob(eraseTarget{matcher: period, includes: isInGroup, onlyBodies: true})
	job.selectRows = func(ctx context.Context, set rowset.RowSet, rows rowset.Selection) (rowset.Selection, error) {
		expired, err := isExpired.Select(ctx, set, rows)
		if err != nil {
			return nil, err
		}
		if hasBodies, err := hasLongValues(ctx, set, expired); !hasBodies {
			return nil, err
		}
		return expired, nil
	}

	err = r.flusher.catchUpAndRewrite(ctx, func() error { return r.rewriteFiles(ctx, job) })
	return slices.Collect(maps.Keys(job.unmatched)), err
}

// purgeBodies deletes the inputs of interrupted merges, and the old versions of the rewritten blocks. It needs the
// rewrite lock. Versions that cannot be deleted, as under Object Lock, are logged and retried the next day.
func (r *retentionEnforcer) purgeBodies(ctx context.Context, isExpired *rowfilter.Matcher) error {
	_, mergeErr := r.purger.completeMerges(ctx, isExpired.TimeRange(), allTeams())
	job := r.eraser.newJob(eraseTarget{matcher: isExpired})
	err := job.purge(ctx)
	if remains := job.result.Remains; len(remains) > 0 {
		r.logger.Warn("expired bodies may remain in old versions of files",
			zap.Int("places", len(remains)), zap.String("first", remains[0]))
	}
	return errors.Join(mergeErr, err)
}

// hasLongValues reports whether any of the rows holds a text or a body. For a block with none, it reads only the
// footer.
func hasLongValues(ctx context.Context, set rowset.RowSet, rows rowset.Selection) (bool, error) {
	for _, column := range table.Columns {
		if column.IsShort() {
			continue
		}
		matched, err := set.Match(ctx, column, rows, func(value table.Value) bool { return value.Text != "" })
		if err != nil || len(matched) > 0 {
			return err == nil, err
		}
	}
	return false, nil
}

func digestObjects(objects []objstore.Object) string {
	var versions []string
	for _, object := range objects {
		versions = append(versions, object.Name+" "+object.Version)
	}
	slices.Sort(versions)
	digest := table.NewDigest(versions...)
	return fmt.Sprintf("%x", digest[:])
}
