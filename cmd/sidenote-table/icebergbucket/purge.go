/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/cloudbucket"
	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
)

// PurgeVersions implements objstore.Bucket. It expires all old snapshots of the name's table, so a query of another
// engine that is already running may fail.
func (b *Bucket) PurgeVersions(ctx context.Context, objectName string) error {
	fallbackErr := b.fallback.PurgeVersions(ctx, objectName)
	name, isBlock := parseBlockName(objectName)
	if !isBlock {
		return fallbackErr
	}
	// A failure takes precedence over errors.ErrUnsupported, after which the caller does not try again.
	err := b.purgeTable(ctx, name)
	switch {
	case err != nil && !errors.Is(err, errors.ErrUnsupported):
		return fmt.Errorf("%s: %w", name, err)
	case fallbackErr != nil:
		return fallbackErr
	default:
		return err
	}
}

func (b *Bucket) purgeTable(ctx context.Context, name block.Name) error {
	ctx, cancel := context.WithTimeout(ctx, cloudbucket.WriteTimeout)
	defer cancel()
	team, err := b.tables.loadIfExists(ctx, name.CatalogTable())
	if err != nil || team == nil {
		return err
	}

	if team, err = b.dropHistory(ctx, team); err != nil {
		return err
	}
	remaining, err := b.tables.load(ctx, team.name)
	if err != nil {
		return err
	}
	if count := countOldSnapshots(team, remaining); count > 0 {
		return fmt.Errorf("%d old snapshots of Iceberg table %s have a tag or branch and may still contain it",
			count, team.name)
	}
	if err := b.purgeDataFiles(ctx, remaining, name); err != nil {
		return err
	}
	// Expiry has deleted manifests and statistics, in which other engines may have put values.
	return remaining.storage.PurgeMatching(ctx, objectKey(team.Location()+"/metadata/"), func(string) bool { return true })
}

// dropHistory removes from the current snapshot what describes rows that are gone, and then expires all other snapshots
// that have no tag or branch. It returns the state from before the expiry.
func (b *Bucket) dropHistory(ctx context.Context, team *teamTable) (*teamTable, error) {
	// Dropping a delete file leaves an entry for it, so the entries go last.
	for _, stage := range []stageFunc{stageDanglingDeletes, stageDeletedEntries} {
		var err error
		if team, err = b.commitStaged(ctx, team, stage); err != nil {
			return nil, fmt.Errorf("cannot clean up the manifests of its Iceberg table: %w", err)
		}
	}
	if err := expireSnapshots(ctx, team, 0); err != nil {
		return nil, fmt.Errorf("cannot expire the old snapshots of its Iceberg table: %w", err)
	}
	return team, nil
}

// countOldSnapshots counts the snapshots that were not current before an expiry, and still exist after it. It ignores
// what other servers have committed meanwhile.
func countOldSnapshots(before, after *teamTable) int {
	count := 0
	for _, snapshot := range before.Metadata().Snapshots() {
		if snapshot.SnapshotID != before.snapshotID() && after.SnapshotByID(snapshot.SnapshotID) != nil {
			count++
		}
	}
	return count
}

// purgeDataFiles deletes the data files of a name that no snapshot refers to, and their noncurrent versions.
func (b *Bucket) purgeDataFiles(ctx context.Context, team *teamTable, name block.Name) error {
	prefix, err := team.uploadPrefix(name)
	if err != nil {
		return err
	}
	bucketURL := strings.TrimSuffix(prefix, objectKey(prefix))
	if name.Kind() == block.KindCompacted {
		// The name does not reveal where the other engine has put the original.
		prefix = commonPrefix(prefix, team.Location()+"/")
	}
	hasName := func(key string) bool {
		candidate, _ := parseLocation(team.name, bucketURL+key)
		return candidate == name
	}

	files, err := team.storage.List(ctx, objectKey(prefix))
	if err != nil {
		return err
	}
	var recentErr error
	for _, file := range files {
		if !hasName(file.Name) || file.Name == objectKey(team.currentLocation(name)) {
			continue
		}
		if _, uploaded := parseLocation(team.name, bucketURL+file.Name); b.now().Sub(uploaded) < cloudbucket.WriteTimeout {
			recentErr = errors.New("an interrupted or ongoing write may still contain it: erase again in ten minutes")
			continue
		}
		if err := team.storage.DeleteCurrent(ctx, file.Name); err != nil {
			return err
		}
	}
	err = team.storage.PurgeMatching(ctx, objectKey(prefix), func(key string) bool {
		// The rows of a compacted file can come from any earlier data file of the table.
		isDataFile := strings.HasPrefix(key, objectKey(team.Location()+"/")) && strings.HasSuffix(key, objstore.Extension)
		return hasName(key) || name.Kind() == block.KindCompacted && isDataFile
	})
	if recentErr != nil {
		return recentErr
	}
	return err
}

func commonPrefix(a, b string) string {
	length := 0
	for length < min(len(a), len(b)) && a[length] == b[length] {
		length++
	}
	return a[:length]
}
