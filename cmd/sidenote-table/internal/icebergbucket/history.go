/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/apache/iceberg-go"
	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// dropHistory removes deleted files' minimum and maximum column values from the manifests. It then expires the
// snapshots that were superseded at least grace ago, unless they have a tag or branch. It returns the reloaded table,
// and the ID of the snapshot that was current when the grace period began.
func (b *Bucket) dropHistory(
	ctx context.Context, team *teamTable, grace time.Duration,
) (_ *teamTable, keptID int64, err error) {
	if !team.allowsDeletion() {
		return nil, 0, errDeletionDisabled
	}
	if team, err = b.commitStaged(ctx, team, stageDeletedEntries); err != nil {
		return nil, 0, fmt.Errorf("cannot clean up the manifests of its Iceberg table: %w", err)
	}
	stageExpiry := func(_ context.Context, team *teamTable, transaction *icebergtable.Transaction) error {
		kept := team.recentSnapshots(grace)
		keptID = kept[len(kept)-1]
		return expireSnapshots(team, transaction, grace)
	}
	if team, err = b.commitStaged(ctx, team, stageExpiry); err != nil {
		return nil, 0, fmt.Errorf("cannot expire the old snapshots of its Iceberg table: %w", err)
	}
	return team, keptID, nil
}

// hasValues reports whether a manifest entry stores the minimum or maximum of a column other than the time.
func hasValues(entry iceberg.ManifestEntry) bool {
	file := entry.DataFile()
	ids := slices.AppendSeq(slices.Collect(maps.Keys(file.LowerBoundValues())), maps.Keys(file.UpperBoundValues()))
	return slices.ContainsFunc(ids, func(id int) bool { return id != table.TimeColumn.ID })
}

// stageFunc adds a change to a transaction, if one is needed.
type stageFunc func(context.Context, *teamTable, *icebergtable.Transaction) error

// commitStaged commits what stage adds, and retries after conflicts. It returns the table's new state.
func (b *Bucket) commitStaged(ctx context.Context, team *teamTable, stage stageFunc) (*teamTable, error) {
	for attempt := 1; team.CurrentSnapshot() != nil; attempt++ {
		var transaction *icebergtable.Transaction
		before, err := b.tables.read(ctx, team, func(team *teamTable) error {
			transaction = team.NewTransaction()
			// Pin the snapshot, or a table property could make iceberg-go replay the change on a newer snapshot.
			if err := transaction.AssertRefSnapshotID(icebergtable.MainBranch); err != nil {
				return err
			}
			return stage(ctx, team, transaction)
		})
		if err != nil {
			return nil, err
		}
		if request, err := transaction.TableCommit(); err != nil || len(request.Updates) == 0 {
			return before, err
		}

		_, commitErr := cloudbucket.Send(ctx, func() (*icebergtable.Table, error) { return transaction.Commit(ctx) })
		if team, err = b.tables.load(ctx, before.name); err != nil {
			return nil, err
		}
		if !errors.Is(commitErr, icebergtable.ErrCommitFailed) || attempt == maxCommitAttempts {
			return team, errors.Join(commitErr, b.deleteExpired(ctx, before, team))
		}
	}
	return team, nil
}

// findRevealing returns the locations of the manifests that still store column bounds of a removed file.
func (t *teamTable) findRevealing(ctx context.Context) ([]string, error) {
	var locations []string
	for _, m := range t.manifests {
		if m.DeletedDataFiles() == 0 {
			continue
		}
		content, err := t.readManifest(ctx, m)
		if err != nil {
			return nil, err
		}
		if content.isRevealing {
			locations = append(locations, m.FilePath())
		}
	}
	return locations, nil
}

// stageDeletedEntries rewrites the manifests that still store column bounds of removed files, to drop those values.
func stageDeletedEntries(ctx context.Context, team *teamTable, transaction *icebergtable.Transaction) error {
	revealing, err := team.findRevealing(ctx)
	if err != nil || len(revealing) == 0 {
		return err
	}
	isRevealing := func(manifest iceberg.ManifestFile) bool { return slices.Contains(revealing, manifest.FilePath()) }
	// Put all files into one cluster to force the rewrite. Otherwise iceberg-go leaves a single manifest unchanged.
	oneCluster := icebergtable.WithRewriteManifestClusterBy(func(iceberg.DataFile) any { return 0 })
	_, err = cloudbucket.Send(ctx, func() (any, error) {
		return transaction.RewriteManifests(ctx, icebergtable.WithRewriteManifestPredicate(isRevealing), oneCluster)
	})
	return err
}
