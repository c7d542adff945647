/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	icebergtable "github.com/apache/iceberg-go/table"
	"golang.org/x/sync/errgroup"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

const errDeletionDisabled = objstore.UnsupportedPurgeError(
	"erasure and retention free nothing in Iceberg tables with gc.enabled=false, whose old files remain: " +
		"on Nessie, delete old tags and branches and run its garbage collector, nessie-gc. Elsewhere, unset the property")

// allowsDeletion reports whether the table's gc.enabled property permits deleting files. Nessie disables it, because a
// file that looks unused may belong to a snapshot that Nessie does not show.
func (t *teamTable) allowsDeletion() bool {
	return t.Properties().GetBool(icebergtable.GCEnabledKey, icebergtable.GCEnabledDefault)
}

// expireSnapshots stages the removal of the snapshots that were not current within maxAge, and have no tag or branch.
// It leaves their files to deleteExpired, because iceberg-go 0.7.0 reads all manifests and manifest lists to find them.
// For a year's table with an hour of snapshots, each commit would take five to six times the CPU time.
func expireSnapshots(team *teamTable, transaction *icebergtable.Transaction, maxAge time.Duration) error {
	retained := len(team.recentSnapshots(maxAge))
	return transaction.ExpireSnapshots(
		icebergtable.WithOlderThan(maxAge), icebergtable.WithRetainLast(retained), icebergtable.WithPostCommit(false))
}

// recentSnapshots returns the IDs of the current snapshot, and of its ancestors that were current within maxAge.
func (t *teamTable) recentSnapshots(maxAge time.Duration) []int64 {
	ids := []int64{t.snapshotID()}
	for snapshot := t.CurrentSnapshot(); snapshot != nil && snapshot.ParentSnapshotID != nil; {
		// Treat a negative age as zero, because another server's clock can be ahead.
		if age := max(time.Since(time.UnixMilli(snapshot.TimestampMs)), 0); age >= maxAge {
			break
		}
		ids = append(ids, *snapshot.ParentSnapshotID)
		snapshot = t.SnapshotByID(*snapshot.ParentSnapshotID)
	}
	return ids
}

// addExpiry makes a commit expire old snapshots too.
func addExpiry(request *icebergtable.TableCommit, team *teamTable, maxAge time.Duration) error {
	if !team.allowsDeletion() {
		return nil
	}
	transaction := team.NewTransaction()
	if err := expireSnapshots(team, transaction, maxAge); err != nil {
		return err
	}
	expiry, err := transaction.TableCommit()
	request.Requirements = append(request.Requirements, expiry.Requirements...)
	request.Updates = append(request.Updates, expiry.Updates...)
	return err
}

// deleteExpired deletes the files that the table referenced before a commit, but no longer references after it.
func (b *Bucket) deleteExpired(ctx context.Context, before, after *teamTable) error {
	var expired []string
	_, err := b.tables.read(ctx, after, func(after *teamTable) (err error) {
		expired, err = findExpired(ctx, before, after)
		return err
	})
	if err != nil {
		return err
	}
	return after.deleteFiles(ctx, expired)
}

func findExpired(ctx context.Context, before, after *teamTable) ([]string, error) {
	if !after.allowsDeletion() {
		return nil, nil
	}
	expired := map[string]bool{}
	for _, location := range before.metadataFiles() {
		expired[location] = true
	}
	for _, location := range after.metadataFiles() {
		delete(expired, location)
	}

	snapshots := slices.DeleteFunc(slices.Clone(before.Metadata().Snapshots()), func(s icebergtable.Snapshot) bool {
		return after.SnapshotByID(s.SnapshotID) != nil
	})
	if len(snapshots) > 0 {
		if err := after.addExpiredManifests(ctx, snapshots, expired); err != nil {
			return nil, err
		}
	}
	return slices.Collect(maps.Keys(expired)), nil
}

// metadataFiles returns the locations of the table's manifest lists and statistics files. It includes the earlier
// metadata files if the table is configured to delete them after commits.
func (t *teamTable) metadataFiles() []string {
	locations := t.statisticsFiles()
	for _, snapshot := range t.Metadata().Snapshots() {
		locations = append(locations, snapshot.ManifestList)
	}
	if t.Properties().GetBool(icebergtable.MetadataDeleteAfterCommitEnabledKey, false) {
		for entry := range t.Metadata().PreviousFiles() {
			locations = append(locations, entry.MetadataFile)
		}
	}
	return locations
}

// statisticsFiles returns the locations of the statistics of the existing snapshots.
func (t *teamTable) statisticsFiles() []string {
	var locations []string
	for file := range t.Metadata().Statistics() {
		if t.SnapshotByID(file.SnapshotID) != nil {
			locations = append(locations, file.StatisticsPath)
		}
	}
	for file := range t.Metadata().PartitionStatistics() {
		if t.SnapshotByID(file.SnapshotID) != nil {
			locations = append(locations, file.StatisticsPath)
		}
	}
	return locations
}

// addExpiredManifests adds to expired the manifests and files that only the given expired snapshots reference. It skips
// a missing manifest, which another process has already deleted together with its files.
func (t *teamTable) addExpiredManifests(
	ctx context.Context, snapshots []icebergtable.Snapshot, expired map[string]bool,
) error {
	remaining, err := t.readManifestLists(ctx, t.manifests, t.neighbours(snapshots)...)
	if err != nil {
		return err
	}
	remaining = append(remaining, t.manifests...)
	isRemaining := map[string]bool{}
	for _, m := range remaining {
		isRemaining[m.FilePath()] = true
	}

	var months []monthRange
	for _, snapshot := range snapshots {
		manifests, err := t.readManifestLists(ctx, nil, snapshot)
		if err != nil && !errors.Is(err, errMetadataMissing) {
			return err
		}
		for _, m := range manifests {
			if isRemaining[m.FilePath()] || expired[m.FilePath()] {
				continue
			}
			content, err := t.readManifest(ctx, m)
			if errors.Is(err, errMetadataMissing) {
				continue
			}
			if err != nil {
				return err
			}
			for _, location := range append(content.locations(), m.FilePath()) {
				expired[location] = true
			}
			months = append(months, m.months)
		}
	}

	for _, m := range remaining {
		if !slices.ContainsFunc(months, m.months.overlaps) {
			continue
		}
		content, err := t.readManifest(ctx, m)
		if err != nil {
			return err
		}
		for _, location := range content.locations() {
			delete(expired, location)
		}
	}
	return nil
}

// neighbours returns the remaining old snapshots that must be read to learn which expired files are still in use. Files
// are inherited from parents, so these are the snapshots next to an expired one, and those with a tag or branch.
func (t *teamTable) neighbours(expired []icebergtable.Snapshot) []icebergtable.Snapshot {
	isNeeded := map[int64]bool{}
	for _, ref := range t.Metadata().Refs() {
		isNeeded[ref.SnapshotID] = true
	}
	for _, snapshot := range expired {
		if snapshot.ParentSnapshotID != nil {
			isNeeded[*snapshot.ParentSnapshotID] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(t.Metadata().Snapshots()), func(s icebergtable.Snapshot) bool {
		hasParent := s.ParentSnapshotID != nil && t.SnapshotByID(*s.ParentSnapshotID) != nil
		isDispensable := hasParent && !isNeeded[s.SnapshotID]
		return s.SnapshotID == t.snapshotID() || isDispensable
	})
}

func (t *teamTable) deleteFiles(ctx context.Context, locations []string) error {
	var group errgroup.Group
	group.SetLimit(maxConcurrentRequests)
	for _, location := range locations {
		group.Go(func() error { return t.storage.DeleteCurrent(ctx, objectKey(location)) })
	}
	return group.Wait()
}
