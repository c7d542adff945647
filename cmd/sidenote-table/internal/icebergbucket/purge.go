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

	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

// PurgeVersions implements objstore.Bucket. It expires all old snapshots of the object's Iceberg table, so a query that
// is already running in another engine, such as Spark, may fail.
func (b *Bucket) PurgeVersions(ctx context.Context, objectName string) error {
	return b.PurgeVersionsAfter(ctx, []string{objectName}, 0)[objectName]
}

// PurgeVersionsAfter implements objstore.Catalog. It works on several tables at a time.
func (b *Bucket) PurgeVersionsAfter(ctx context.Context, objectNames []string, grace time.Duration) map[string]error {
	ctx = b.purgeLimit.Attach(ctx)
	errs := inParallel(objectNames, func(objectName string) error { return b.fallback.PurgeVersions(ctx, objectName) })

	blocks := map[string][]block.Name{}
	for _, objectName := range objectNames {
		if name, isBlock := parseBlockName(objectName); isBlock {
			blocks[name.CatalogTable()] = append(blocks[name.CatalogTable()], name)
		}
	}
	purge := func(tableName string) map[block.Name]error {
		return b.purgeTable(ctx, tableName, blocks[tableName], grace)
	}
	for _, tableErrs := range inParallel(slices.Sorted(maps.Keys(blocks)), purge) {
		for name, err := range tableErrs {
			// If purging the Iceberg table really fails, return that error in preference to the fallback bucket's. The latter
			// may be errors.ErrUnsupported, which would stop the caller from retrying.
			if err != nil && !errors.Is(err, errors.ErrUnsupported) {
				errs[name.String()] = fmt.Errorf("%s: %w", name, err)
			} else {
				errs[name.String()] = cmp.Or(errs[name.String()], err)
			}
		}
	}
	return errs
}

// purgeTable drops the history of a table once, and then purges its named blocks. It returns the error of each block.
func (b *Bucket) purgeTable(
	ctx context.Context, tableName string, names []block.Name, grace time.Duration,
) map[block.Name]error {
	// Read the clock before loading the table. An older upload has then been committed, or will never be.
	abandonedBefore := b.now().Add(-cloudbucket.WriteTimeout)
	team, keptID, historyErr := b.loadWithoutHistory(ctx, tableName, grace)
	if team == nil {
		return inParallel(names, func(block.Name) error { return historyErr })
	}

	// The purge of a file that another engine compacted deletes the old versions of all data files, so it runs alone.
	isCompacted := func(name block.Name) bool { return name.Kind() == block.KindCompacted }
	purge := func(name block.Name) error { return b.purgeBlock(ctx, team, keptID, name, abandonedBefore) }
	errs := inParallel(slices.DeleteFunc(slices.Clone(names), isCompacted), purge)
	var metadataErr error
	if team.allowsDeletion() {
		// Purge old versions of the expired manifests and statistics, where other engines may have stored column values.
		prefix := objectKey(team.Location() + "/metadata/")
		metadataErr = team.storage.PurgeMatching(ctx, prefix, func(string) bool { return true })
	}
	for _, name := range names {
		if isCompacted(name) {
			errs[name] = purge(name)
		}
		errs[name] = cmp.Or(errs[name], metadataErr)
	}
	return errs
}

// loadWithoutHistory loads a table, and calls [Bucket.dropHistory] if the table allows that. team is nil after an
// error, and if there is no such table.
func (b *Bucket) loadWithoutHistory(
	ctx context.Context, tableName string, grace time.Duration,
) (team *teamTable, keptID int64, err error) {
	ctx, cancel := objstore.WithIdleTimeout(ctx, cloudbucket.WriteTimeout)
	defer cancel()
	if team, err = b.tables.loadIfExists(ctx, tableName); team == nil || !team.allowsDeletion() {
		return team, 0, err
	}
	return b.dropHistory(ctx, team, grace)
}

func (b *Bucket) purgeBlock(
	ctx context.Context, team *teamTable, keptID int64, name block.Name, abandonedBefore time.Time,
) error {
	var current dataFile
	team, err := b.tables.read(ctx, team, func(team *teamTable) (err error) {
		if current, err = team.find(ctx, name); err != nil || !team.allowsDeletion() {
			return err
		}
		return team.checkOldSnapshots(ctx, keptID, nameMonths(name))
	})
	if err != nil {
		return err
	}
	return purgeDataFiles(ctx, team, name, current, abandonedBefore)
}

// oldSnapshots returns all snapshots except keptID and its descendants.
func (t *teamTable) oldSnapshots(keptID int64) []icebergtable.Snapshot {
	old := slices.Clone(t.Metadata().Snapshots())
	for recent := t.CurrentSnapshot(); recent != nil; recent = t.SnapshotByID(*recent.ParentSnapshotID) {
		old = slices.DeleteFunc(old, func(s icebergtable.Snapshot) bool { return s.SnapshotID == recent.SnapshotID })
		if recent.SnapshotID == keptID || recent.ParentSnapshotID == nil {
			break
		}
	}
	return old
}

// checkOldSnapshots fails if one of [teamTable.oldSnapshots] still references a removed data file within months.
func (t *teamTable) checkOldSnapshots(ctx context.Context, keptID int64, months monthRange) error {
	old := t.oldSnapshots(keptID)
	removed, err := t.removedFiles(ctx, old, months)
	if err == nil && len(removed) > 0 {
		return fmt.Errorf("%d old snapshots of Iceberg table %s have a tag or branch and may still contain it",
			len(old), t.name)
	}
	return err
}

// removedFiles returns the data files within months that old snapshots reference, but the current snapshot does not.
func (t *teamTable) removedFiles(ctx context.Context, old []icebergtable.Snapshot, months monthRange) ([]string, error) {
	manifests, err := t.readManifestLists(ctx, t.manifests, old...)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, m := range manifests {
		if !m.months.overlaps(months) || t.hasManifest(m.FilePath()) {
			continue
		}
		content, err := t.readManifest(ctx, m)
		if err != nil {
			return nil, err
		}
		for _, file := range content.files {
			if !file.months.overlaps(months) {
				continue
			}
			current, err := t.list(ctx, file.name)
			if err != nil {
				return nil, err
			}
			if len(current) == 0 || current[0].location != file.location {
				names = append(names, file.name)
			}
		}
	}
	return names, nil
}

// purgeDataFiles deletes the named block's data files that no snapshot refers to, and their noncurrent versions.
func purgeDataFiles(
	ctx context.Context, team *teamTable, name block.Name, current dataFile, abandonedBefore time.Time,
) error {
	prefix, err := team.uploadPrefix(name)
	if err != nil {
		return err
	}
	bucketURL := strings.TrimSuffix(prefix, objectKey(prefix))
	if name.Kind() == block.KindCompacted {
		// Search the whole table's location, because another engine may have written the file anywhere in it.
		prefix = commonPrefix(prefix, team.Location()+"/")
	}
	hasName := func(key string) bool {
		candidate, _ := parseLocation(team.name, bucketURL+key, nameMonths(name))
		return candidate == name
	}

	files, err := team.storage.List(ctx, objectKey(prefix))
	if err != nil {
		return err
	}
	var recentErr error
	for _, file := range files {
		if !hasName(file.Name) || file.Name == objectKey(current.location) {
			continue
		}
		if !team.allowsDeletion() {
			return errDeletionDisabled
		}
		_, uploaded := parseLocation(team.name, bucketURL+file.Name, nameMonths(name))
		if uploaded.After(abandonedBefore) {
			recentErr = errors.New("an interrupted or ongoing write may still contain it: erase again in ten minutes")
			continue
		}
		if err := team.storage.DeleteCurrent(ctx, file.Name); err != nil {
			return err
		}
	}
	mayHaveRows := func(key string) bool {
		// For a file that another engine compacted, purge all data files' old versions: any may have held its rows.
		isDataFile := strings.HasPrefix(key, objectKey(team.Location()+"/")) && strings.HasSuffix(key, objstore.Extension)
		mayBeCompactionInput := name.Kind() == block.KindCompacted && isDataFile
		return hasName(key) || mayBeCompactionInput
	}
	err = team.storage.PurgeMatching(ctx, objectKey(prefix), mayHaveRows)
	return cmp.Or(recentErr, err)
}

func commonPrefix(a, b string) string {
	length := 0
	for length < min(len(a), len(b)) && a[length] == b[length] {
		length++
	}
	return a[:length]
}
