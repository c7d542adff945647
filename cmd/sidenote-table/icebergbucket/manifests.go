/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/apache/iceberg-go"
	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// minReservedFieldID is the lowest field ID that Iceberg reserves, as for the columns of a position delete file.
const minReservedFieldID = 2147483447

// inventory is what some snapshots of a table refer to.
type inventory struct {
	// files are the data files and delete files.
	files []iceberg.DataFile
	// manifests has the locations of the manifests and manifest lists.
	manifests map[string]bool
	// revealing are the manifests that have values of a file that was removed. Sidenote writes no such values, but another
	// engine may ignore metricsProperties.
	revealing []string
}

func (t *teamTable) takeInventory(ctx context.Context, snapshots ...icebergtable.Snapshot) (*inventory, error) {
	fileIO, err := t.FS(ctx)
	if err != nil {
		return nil, err
	}
	found := &inventory{manifests: map[string]bool{}}
	for _, snapshot := range snapshots {
		found.manifests[snapshot.ManifestList] = true
		manifests, err := snapshot.Manifests(fileIO)
		if err != nil {
			return nil, err
		}
		for _, manifest := range manifests {
			if found.manifests[manifest.FilePath()] {
				continue
			}
			found.manifests[manifest.FilePath()] = true
			for entry, err := range manifest.Entries(fileIO, false) {
				switch {
				case err != nil:
					return nil, err
				case entry.Status() != iceberg.EntryStatusDELETED:
					found.files = append(found.files, entry.DataFile())
				case hasValues(entry):
					found.revealing = append(found.revealing, manifest.FilePath())
				}
			}
		}
	}
	found.revealing = slices.Compact(found.revealing)
	return found, nil
}

// hasValues reports whether an entry has the bounds of a column other than the time.
func hasValues(entry iceberg.ManifestEntry) bool {
	file := entry.DataFile()
	ids := slices.AppendSeq(slices.Collect(maps.Keys(file.LowerBoundValues())), maps.Keys(file.UpperBoundValues()))
	return slices.ContainsFunc(ids, func(id int) bool { return id != table.TimeColumn.ID && id < minReservedFieldID })
}

// mayHaveValues is true for an Avro file unless it is a manifest without values.
func mayHaveValues(file *io.SectionReader) bool {
	const maxManifestBytes = 64 << 20
	const maxFormatVersion = 3

	content, err := io.ReadAll(io.LimitReader(file, maxManifestBytes))
	if err != nil {
		return true
	}
	// iceberg-go wants to be told what the manifest list says about the file, and this one is in no list.
	for version := 1; version <= maxFormatVersion; version++ {
		for _, kind := range []iceberg.ManifestContent{iceberg.ManifestContentData, iceberg.ManifestContentDeletes} {
			manifest := iceberg.NewManifestFile(version, "", file.Size(), 0, 0).Content(kind).Build()
			if entries, err := iceberg.ReadManifest(manifest, bytes.NewReader(content), false); err == nil {
				return slices.ContainsFunc(entries, hasValues)
			}
		}
	}
	return true
}

// stageFunc adds a change of the current snapshot to a transaction. It returns false if none is needed.
type stageFunc func(context.Context, *teamTable, *inventory, *icebergtable.Transaction) (bool, error)

// commitStaged tries again while other processes commit first. It returns the new state of the table.
func (b *Bucket) commitStaged(ctx context.Context, team *teamTable, stage stageFunc) (*teamTable, error) {
	for attempt := 1; team.CurrentSnapshot() != nil; attempt++ {
		current, err := team.takeInventory(ctx, *team.CurrentSnapshot())
		if err != nil {
			return nil, err
		}
		transaction := team.NewTransaction()
		if err := transaction.AssertRefSnapshotID(icebergtable.MainBranch); err != nil {
			return nil, err
		}
		if isNeeded, err := stage(ctx, team, current, transaction); err != nil || !isNeeded {
			return team, err
		}

		_, commitErr := transaction.Commit(ctx)
		if team, err = b.tables.load(ctx, team.name); err != nil {
			return nil, err
		}
		if !errors.Is(commitErr, icebergtable.ErrCommitFailed) || attempt == maxCommitAttempts {
			return team, commitErr
		}
	}
	return team, nil
}

// stageDeletedEntries rewrites the manifests that have values of a removed file, which drops its entry.
func stageDeletedEntries(
	ctx context.Context, _ *teamTable, current *inventory, transaction *icebergtable.Transaction,
) (bool, error) {
	if len(current.revealing) == 0 {
		return false, nil
	}
	isRevealing := func(manifest iceberg.ManifestFile) bool {
		return slices.Contains(current.revealing, manifest.FilePath())
	}
	// Without clustering, iceberg-go leaves a single manifest as it is.
	oneCluster := icebergtable.WithRewriteManifestClusterBy(func(iceberg.DataFile) any { return 0 })
	result, err := transaction.RewriteManifests(ctx, icebergtable.WithRewriteManifestPredicate(isRevealing), oneCluster)
	return err == nil && !result.IsNoOp(), err
}

// stageDanglingDeletes removes the delete files that apply to no data file any more. They can hold values of its rows.
func stageDanglingDeletes(
	ctx context.Context, team *teamTable, current *inventory, transaction *icebergtable.Transaction,
) (bool, error) {
	var dangling []iceberg.DataFile
	for _, file := range current.files {
		if file.ContentType() != iceberg.EntryContentData && !team.mayApply(ctx, file) {
			dangling = append(dangling, file)
		}
	}
	if len(dangling) == 0 {
		return false, nil
	}
	return true, transaction.ReplaceFiles(ctx, nil, nil, dangling, nil)
}

// mayApply returns false only if a delete file is certain to delete no row of the current snapshot.
func (t *teamTable) mayApply(ctx context.Context, deletes iceberg.DataFile) bool {
	if location := deletes.ReferencedDataFile(); location != nil {
		name, _ := parseLocation(t.name, *location)
		return t.currentLocation(name) == *location
	}
	hasPath := func(other iceberg.DataFile) bool { return other.FilePath() == deletes.FilePath() }
	candidates := map[string]bool{}
	for location, files := range t.deletes {
		if slices.ContainsFunc(files, hasPath) {
			candidates[location] = true
		}
	}
	if len(candidates) == 0 || deletes.ContentType() != iceberg.EntryContentPosDeletes {
		return len(candidates) > 0
	}
	applies := false
	err := t.readPositions(ctx, deletes, func(path []byte, _ uint64) { applies = applies || candidates[string(path)] })
	return applies || err != nil
}
