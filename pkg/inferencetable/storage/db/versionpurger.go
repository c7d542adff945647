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

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

// versionPurger deletes the old versions that a bucket keeps of replaced and deleted files. It is safe for concurrent use.
type versionPurger struct {
	head   *head.Head
	files  *fileStore
	state  *stateFile
	logger *zap.Logger
}

// schedule durably records that files need a purge. Call it before changing them: afterwards, nothing else shows that
// their old versions hold erased rows.
func (p *versionPurger) schedule(files []file) error {
	if len(files) == 0 {
		return nil
	}
	return p.state.update(func(s *state) { s.Purges = sortedUnion(s.Purges, objectNames(files)) })
}

// scheduleMerge durably records that the old versions of a merge's files must be deleted. The compactor deletes them
// after a grace period, unless an erasure or retention does so first.
func (p *versionPurger) scheduleMerge(files []file) error {
	return p.state.update(func(s *state) { s.MergePurges = sortedUnion(s.MergePurges, objectNames(files)) })
}

func objectNames(files []file) []string {
	names := make([]string, len(files))
	for i, f := range files {
		names[i] = f.object.Name
	}
	return names
}

// completeMerges deletes the input blocks that interrupted merges have left in a period, and returns the listing from
// before the deletion. It needs the rewrite lock. Call it before removing rows, or their copies in those inputs could
// reappear.
func (p *versionPurger) completeMerges(ctx context.Context, period table.TimeRange, teams teamScope) (listing, error) {
	teams.refresh(ctx, p.files.bucket)
	listed, err := p.files.list(ctx, period)
	if err != nil {
		return listing{}, err
	}
	listed.superseded = slices.DeleteFunc(listed.superseded, func(f file) bool { return !teams.contains(f.name) })
	// Go on if the volume is full, because deleting frees space. The next save of state.json records the pending purges.
	if err := p.schedule(listed.superseded); err != nil && !isVolumeFull(err) {
		return listing{}, err
	}
	for _, f := range listed.superseded {
		if err := p.files.delete(ctx, f); err != nil {
			return listing{}, fmt.Errorf("delete the merged file %s: %w", f.name, err)
		}
	}
	return listed, nil
}

// listSettled returns the blocks of a period that erasures and retention may change. Their segments have left the head,
// so no flush will write them again. It needs the rewrite lock.
func (p *versionPurger) listSettled(ctx context.Context, period table.TimeRange, teams teamScope) (fileList, error) {
	listed, err := p.completeMerges(ctx, period, teams)
	unflushed := p.head.ClosedSegments()
	isUnflushed := func(b file) bool { return slices.Contains(unflushed, b.name.Segment()) }
	return slices.DeleteFunc(listed.blocks, isUnflushed), err
}

// scheduled returns the sorted names of the files whose old versions may still be in the bucket.
func (p *versionPurger) scheduled() []string {
	current := p.state.get()
	return sortedUnion(current.Purges, current.MergePurges)
}

// scheduledFor returns the scheduled files whose old versions may hold rows that match.
func (p *versionPurger) scheduledFor(matcher *rowfilter.Matcher) []string {
	return slices.DeleteFunc(p.scheduled(), func(text string) bool {
		name, err := block.ParseName(text)
		return err == nil && !name.MayMatch(matcher)
	})
}

// endGracePeriod lets purgeDue delete the old versions of recently merged files that may hold expired rows. Such
// versions are otherwise kept for a while, for running queries.
func (p *versionPurger) endGracePeriod(isExpired *rowfilter.Matcher) error {
	names := sortedDifference(p.scheduledFor(isExpired), p.state.get().Purges)
	if len(names) == 0 {
		return nil
	}
	return p.state.update(func(s *state) { s.Purges = sortedUnion(s.Purges, names) })
}

// purgeDue deletes the old versions of the files that are scheduled for a purge. It skips recently merged files, which
// running queries may still read. It needs the rewrite lock.
func (p *versionPurger) purgeDue(ctx context.Context) error {
	due := p.state.get().Purges
	if len(due) == 0 {
		return nil
	}
	remains, err := p.purgeNames(ctx, due, allTeams(), 0)
	if len(remains) > 0 {
		p.logger.Warn("old versions of deleted files remain in the bucket",
			zap.Int("files", len(remains)), zap.String("first", remains[0]))
	}
	return err
}

// purgeNames deletes the old versions of the named files that belong to teams, and returns a message for each distinct
// failure. A file that fails stays scheduled for a purge. If the bucket does not support purging, only one file for
// each reason is kept and retried, so that state.json stays small.
//
// A file is scheduled before it is changed, and a purge in between would miss the resulting old version. So the caller
// must hold the rewrite lock, unless the files are already deleted. The blocks of a running flush await a later call.
//
// grace keeps recent Iceberg snapshots for running queries: see [objstore.Catalog.PurgeVersionsAfter].
func (p *versionPurger) purgeNames(
	ctx context.Context, names []string, teams teamScope, grace time.Duration,
) (remains []string, err error) {
	unflushed := p.head.ClosedSegments()
	names = slices.DeleteFunc(sortedUnion(names, p.state.get().UnsupportedPurges), func(text string) bool {
		name, nameErr := block.ParseName(text) // An invalid name has no segment.
		isOfOtherTeam := nameErr == nil && !teams.contains(name)
		return isOfOtherTeam || slices.Contains(unflushed, name.Segment())
	})
	errs := p.purgeEach(ctx, names, grace)

	var finished, unsupported []string
	for _, text := range names {
		err := errs[text]
		if isCanceled := ctx.Err() != nil && errors.Is(err, ctx.Err()); isCanceled {
			continue
		}
		isUnsupported := errors.Is(err, errors.ErrUnsupported)
		if err == nil || isUnsupported {
			finished = append(finished, text)
		}
		if err != nil && !slices.Contains(remains, err.Error()) {
			remains = append(remains, err.Error())
			if isUnsupported {
				unsupported = append(unsupported, text)
			}
		}
	}

	if len(finished) > 0 {
		err = p.state.update(func(s *state) {
			s.Purges = sortedDifference(s.Purges, finished)
			s.MergePurges = sortedDifference(s.MergePurges, finished)
			s.UnsupportedPurges = sortedUnion(sortedDifference(s.UnsupportedPurges, finished), unsupported)
		})
	}
	return remains, errors.Join(err, ctx.Err())
}

// purgeEach returns the error of each name.
func (p *versionPurger) purgeEach(ctx context.Context, names []string, grace time.Duration) map[string]error {
	if catalog, isCatalog := p.files.bucket.(objstore.Catalog); isCatalog {
		return catalog.PurgeVersionsAfter(ctx, names, grace)
	}
	errs := make(map[string]error, len(names))
	for _, name := range names {
		if errs[name] = ctx.Err(); errs[name] == nil {
			errs[name] = p.files.bucket.PurgeVersions(ctx, name)
		}
	}
	return errs
}

// sortedDifference returns a new slice with the strings of a that are not in b, which must be sorted.
func sortedDifference(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(text string) bool {
		_, isInB := slices.BinarySearch(b, text)
		return isInB
	})
}
