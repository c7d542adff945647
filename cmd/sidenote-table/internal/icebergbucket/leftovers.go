/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

// FinishPurge implements objstore.Versioned. It expires all old snapshots of a table if one of them may still hold
// erased rows.
func (b *Bucket) FinishPurge(ctx context.Context, mayMatch func(name string) bool) []error {
	ctx = b.purgeLimit.Attach(ctx)
	var errs []error
	if fallback, isVersioned := b.fallback.(objstore.Versioned); isVersioned {
		errs = fallback.FinishPurge(ctx, mayMatch)
	}
	tables, faults, err := b.tables.all(ctx)
	if err != nil {
		return append(errs, fmt.Errorf("cannot check old snapshots: %w", err))
	}
	// Skip the tables that the erasure cannot affect, such as other teams' tables. mayMatch takes only file names, so
	// pass it a made-up name that stands for all rows of the table.
	isIgnored := func(tableName string) bool {
		return !mayMatch(block.NewCompactedName(tableName, time.Time{}, "").String())
	}
	for _, name := range slices.DeleteFunc(slices.Sorted(maps.Keys(faults)), isIgnored) {
		errs = append(errs, fmt.Errorf("cannot check the old snapshots of Iceberg table %s: it cannot be loaded", name))
	}

	var names []string
	for _, team := range tables {
		names = append(names, team.name)
	}
	finish := func(name string) error { return b.finishTablePurge(ctx, name, mayMatch) }
	failures := inParallel(slices.DeleteFunc(names, isIgnored), finish)
	// A table gets a second try after all others, because another server may have been about to commit an upload.
	maps.DeleteFunc(failures, func(_ string, err error) bool { return err == nil })
	unclean := slices.Sorted(maps.Keys(failures))
	failures = inParallel(unclean, finish)
	for _, name := range unclean {
		switch err := failures[name]; {
		case errors.Is(err, errors.ErrUnsupported):
			errs = append(errs, err) // It is the same for all tables, and so is reported once.
		case err != nil:
			errs = append(errs, fmt.Errorf("in Iceberg table %s: %w", name, err))
		}
	}
	return errs
}

func (b *Bucket) finishTablePurge(ctx context.Context, tableName string, mayMatch func(name string) bool) error {
	ctx, cancel := objstore.WithIdleTimeout(ctx, cloudbucket.WriteTimeout)
	defer cancel()
	team, err := b.tables.load(ctx, tableName)
	if err != nil {
		return err
	}
	if team, err = b.dropMatchingHistory(ctx, team, mayMatch); err != nil {
		return err
	}

	prefixes, err := team.keyPrefixes()
	if err != nil {
		return err
	}
	for _, prefix := range prefixes {
		if err := b.purgeLeftovers(ctx, team, prefix, mayMatch); err != nil {
			return err
		}
	}
	return nil
}

// dropMatchingHistory expires a table's old snapshots only if they may still hold erased data: a removed file that
// mayMatch accepts, or column bounds of any removed file. Otherwise it keeps the snapshots and their tags for time
// travel queries. It returns the table's new state.
func (b *Bucket) dropMatchingHistory(
	ctx context.Context, team *teamTable, mayMatch func(name string) bool,
) (*teamTable, error) {
	var removed, revealing []string
	team, err := b.tables.read(ctx, team, func(team *teamTable) (err error) {
		if removed, err = team.removedFiles(ctx, team.oldSnapshots(team.snapshotID()), allMonths); err != nil {
			return err
		}
		revealing, err = team.findRevealing(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(revealing) == 0 && !slices.ContainsFunc(removed, mayMatch) {
		return team, nil
	}

	team, keptID, err := b.dropHistory(ctx, team, 0)
	if err != nil {
		return nil, err
	}
	if old := team.oldSnapshots(keptID); len(old) > 0 {
		return nil, fmt.Errorf("%d old snapshots may contain it: remove old tags and branches, and erase again", len(old))
	}
	return team, nil
}

// purgeLeftovers deletes Sidenote's data files below a prefix that no snapshot references, and the noncurrent versions
// of all such files. The error names what remains.
func (b *Bucket) purgeLeftovers(ctx context.Context, team *teamTable, prefix string, mayMatch func(string) bool) error {
	// The clock and the listing come first, so that a file that is committed meanwhile does not look abandoned.
	abandonedBefore := b.now().Add(-cloudbucket.WriteTimeout)
	files, err := team.storage.List(ctx, prefix)
	if err != nil {
		return err
	}
	needed, err := b.neededKeys(ctx, team.name)
	if err != nil {
		return err
	}
	bucketURL := strings.TrimSuffix(team.Location(), objectKey(team.Location()))
	isLeftover := func(key string) bool {
		name, _ := parseLocation(team.name, bucketURL+key, allMonths)
		return !needed[key] && mayMatch(name.String())
	}

	var remainsErr error
	for _, file := range files {
		location := bucketURL + file.Name
		switch _, uploaded := parseLocation(team.name, location, allMonths); {
		case !isLeftover(file.Name):
		case !team.allowsDeletion():
			return errDeletionDisabled
		case uploaded.IsZero():
			// Report another engine's file instead of deleting it: however old, it may still be committed.
			remainsErr = fmt.Errorf("orphan files such as %s may contain it: "+
				"once no other engine is writing to the table, delete them, and erase again", location)
		case uploaded.After(abandonedBefore):
			remainsErr = fmt.Errorf("the write of %s is interrupted or ongoing: erase again in ten minutes", location)
		default:
			if err := team.storage.DeleteCurrent(ctx, file.Name); err != nil {
				return err
			}
		}
	}
	if err := cmp.Or(remainsErr, team.storage.PurgeMatching(ctx, prefix, isLeftover)); err != nil {
		return err
	}
	// For files still in use, report noncurrent versions instead of deleting them: one may be needed to restore the file.
	return team.storage.CheckCopies(ctx, prefix, func(key string, isSoftDeleted bool) bool {
		isInUse := needed[key] && strings.HasSuffix(key, objstore.Extension)
		isDeletedLeftover := isSoftDeleted && isLeftover(key)
		return isInUse || isDeletedLeftover
	})
}

// neededKeys asks the catalog for a table, and returns the keys of the files that its snapshots need.
func (b *Bucket) neededKeys(ctx context.Context, tableName string) (map[string]bool, error) {
	team, err := b.tables.load(ctx, tableName)
	if err != nil {
		return nil, err
	}
	var locations []string
	_, err = b.tables.read(ctx, team, func(team *teamTable) error {
		locations = team.metadataFiles()
		manifests, err := team.readManifestLists(ctx, team.manifests, team.Metadata().Snapshots()...)
		if err != nil {
			return err
		}
		for _, m := range manifests {
			content, err := team.readManifest(ctx, m)
			if err != nil {
				return err
			}
			locations = append(locations, m.FilePath())
			locations = append(locations, content.locations()...)
		}
		return nil
	})
	keys := map[string]bool{}
	for _, location := range locations {
		keys[objectKey(location)] = true
	}
	return keys, err
}
