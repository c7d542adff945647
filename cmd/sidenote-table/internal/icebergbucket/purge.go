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
	return b.PurgeVersionsAfter(ctx, objectName, 0)
}

// PurgeVersionsAfter implements objstore.Catalog.
func (b *Bucket) PurgeVersionsAfter(ctx context.Context, objectName string, grace time.Duration) error {
	fallbackErr := b.fallback.PurgeVersions(ctx, objectName)
	name, isBlock := parseBlockName(objectName)
	if !isBlock {
		return fallbackErr
	}
	// If purging the Iceberg table really fails, return that error in preference to the fallback bucket's. The latter may
	// be errors.ErrUnsupported, which would stop the caller from retrying.
	err := b.purgeTable(ctx, name, grace)
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return fmt.Errorf("%s: %w", name, err)
	}
	return cmp.Or(fallbackErr, err)
}

func (b *Bucket) purgeTable(ctx context.Context, name block.Name, grace time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, cloudbucket.WriteTimeout)
	defer cancel()
	team, err := b.tables.loadIfExists(ctx, name.CatalogTable())
	if err != nil || team == nil {
		return err
	}

	if !team.allowsDeletion() {
		current, err := team.find(ctx, name)
		if err != nil {
			return err
		}
		return b.purgeDataFiles(ctx, team, name, current)
	}

	// This function runs once per purged file, so skip expiring snapshots if the table is unchanged since its last purge.
	keptID := team.snapshotID()
	purged, _ := b.purgedMetadata.Load(team.name)
	isPurged := purged == team.MetadataLocation()
	if !isPurged {
		before := team.MetadataLocation()
		if team, keptID, err = b.dropHistory(ctx, team, grace); err != nil {
			return err
		}
		// If no snapshot expired, skip the metadata purge. After a merge, this saves one bucket listing per replaced block.
		isPurged = grace > 0 && team.MetadataLocation() == before
	}

	var current dataFile
	team, err = b.tables.read(ctx, team, func(team *teamTable) (err error) {
		if current, err = team.find(ctx, name); err != nil {
			return err
		}
		return team.checkOldSnapshots(ctx, keptID, nameMonths(name))
	})
	if err != nil {
		return err
	}
	if err := b.purgeDataFiles(ctx, team, name, current); err != nil || isPurged {
		return err
	}
	// Purge old versions of the expired manifests and statistics, where other engines may have stored column values.
	err = team.storage.PurgeMatching(ctx, objectKey(team.Location()+"/metadata/"), func(string) bool { return true })
	if err == nil && team.snapshotID() == keptID {
		b.purgedMetadata.Store(team.name, team.MetadataLocation())
	}
	return err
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
func (b *Bucket) purgeDataFiles(ctx context.Context, team *teamTable, name block.Name, current dataFile) error {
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
		if b.now().Sub(uploaded) < cloudbucket.WriteTimeout {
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
