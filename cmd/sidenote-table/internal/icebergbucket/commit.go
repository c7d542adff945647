/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/iceberg-go"
	icebergtable "github.com/apache/iceberg-go/table"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	maxCommitAttempts = 10
	// snapshotRetention is how long a query of another engine can read a snapshot after the next commit.
	snapshotRetention = time.Hour
)

// errOutcomeUnknown marks a commit that may have taken effect, or still may.
var errOutcomeUnknown = errors.New("the outcome of the commit is unknown")

// change is what one commit does to one table.
type change struct {
	operation icebergtable.Operation
	uploads   []*upload
	// removed maps each block to remove to its expected version. If that version is in the fallback bucket, the caller
	// deletes the object afterwards. If removed is empty, an upload whose name is taken is skipped.
	removed map[block.Name]string
}

// upload is a block on its way into a table.
type upload struct {
	objstore.Upload
	name block.Name
	// file is the block's manifest entry. It is nil until the block has been uploaded.
	file iceberg.DataFile
	// isCommitted means that the block is durable, and isTaken that another file has its name.
	isCommitted, isTaken bool
}

func newUpload(name block.Name, write func(io.Writer) error) *upload {
	return &upload{Upload: objstore.Upload{Name: name.String(), Write: write}, name: name}
}

func (u *upload) isPending() bool {
	return !u.isCommitted && !u.isTaken
}

func (c change) pending() []*upload {
	return slices.DeleteFunc(slices.Clone(c.uploads), func(u *upload) bool { return !u.isPending() })
}

// apply uploads the data files of a change, and commits it. Afterwards List shows the result.
func (b *Bucket) apply(ctx context.Context, team *teamTable, c change) (err error) {
	// PurgeVersions relies on this deadline to tell an abandoned upload from one that is about to be committed.
	ctx, cancel := context.WithTimeout(ctx, cloudbucket.WriteTimeout)
	defer cancel()
	if team, _, err = b.resolve(ctx, team, c); err != nil {
		return err
	}
	if err := b.deleteCopies(ctx, c.removed); err != nil {
		return err
	}
	if len(c.pending()) > 0 {
		if team, err = b.upgradeTable(ctx, team); err != nil {
			return err
		}
	}

	defer func() {
		for _, u := range c.uploads {
			if u.file != nil && !u.isCommitted && !errors.Is(err, errOutcomeUnknown) {
				b.discard(ctx, team, u.file.FilePath())
			}
		}
	}()
	for _, u := range c.pending() {
		if u.file, err = b.uploadFile(ctx, team, u); err != nil {
			return err
		}
	}
	return b.commit(ctx, team, c)
}

// resolve checks how much of a change the table already contains. It marks each upload that is already committed, or
// whose block name another file has taken. It returns the data files that the change must still remove.
func (b *Bucket) resolve(ctx context.Context, team *teamTable, c change) (_ *teamTable, removed []dataFile, err error) {
	team, err = b.tables.read(ctx, team, func(team *teamTable) error {
		removed = nil
		for _, u := range c.pending() {
			current, err := team.find(ctx, u.name)
			if err != nil {
				return err
			}
			u.isCommitted = u.file != nil && u.file.FilePath() == current.location
			u.isTaken = !u.isCommitted && current.exists() && current.version() != c.removed[u.name]
			if u.isTaken && len(c.removed) > 0 {
				return conflictError(u.name)
			}
		}
		if slices.ContainsFunc(c.uploads, func(u *upload) bool { return u.isCommitted }) {
			return nil
		}
		removed, err = b.findRemoved(ctx, team, c.removed)
		return err
	})
	return team, removed, err
}

// findRemoved returns the data files of the blocks that a commit removes. versions holds each block's expected version.
// It returns table.ErrConflict if a block has another version. It also does so if the table has Iceberg delete files,
// because rewriting a block would restore the rows that they delete.
func (b *Bucket) findRemoved(ctx context.Context, team *teamTable, versions map[block.Name]string) ([]dataFile, error) {
	var files []dataFile
	for name, version := range versions {
		current, err := team.find(ctx, name)
		currentVersion := current.version()
		if err == nil && !current.exists() && !isInCatalog(version) {
			currentVersion, err = b.fallbackVersion(ctx, name)
		}
		switch {
		case err != nil:
			return nil, err
		case currentVersion != version || version == "" || team.hasDeleteFiles():
			return nil, conflictError(name)
		case current.exists():
			files = append(files, current)
		}
	}
	return files, nil
}

// uploadFile stores a block under a new location, and returns its entry for a manifest.
func (b *Bucket) uploadFile(ctx context.Context, team *teamTable, u *upload) (iceberg.DataFile, error) {
	location, err := team.uploadLocation(u.name, b.now())
	if err != nil {
		return nil, err
	}
	if err := team.storage.Put(ctx, objectKey(location), u.Write); err != nil {
		return nil, err
	}
	entry, err := team.describeFile(ctx, location, u)
	if err != nil {
		b.discard(ctx, team, location)
		// Do not wrap err: a caller would read table.ErrNotFound as meaning that one of its own objects is gone.
		return nil, unavailable(fmt.Errorf("read the footer of %s: %s", location, err.Error()))
	}
	return entry, nil
}

// describeFile builds an upload's manifest entry from its Parquet footer, which it downloads unless it is in memory.
func (t *teamTable) describeFile(ctx context.Context, location string, u *upload) (iceberg.DataFile, error) {
	content := io.NewSectionReader(bytes.NewReader(u.Content), 0, int64(len(u.Content)))
	if u.Content == nil {
		stored, err := t.storage.OpenCurrent(ctx, objectKey(location))
		if err != nil {
			return nil, err
		}
		defer stored.Close()
		content = io.NewSectionReader(stored, 0, stored.Size())
	}
	reader, err := file.NewParquetReader(content)
	if err != nil {
		return nil, err
	}
	args := icebergtable.DataFileArgs{
		Schema:     t.Schema(),
		Spec:       t.Spec(),
		Properties: metricsProperties,
		Format:     iceberg.ParquetFile,
		Metadata:   reader.MetaData(),
		FilePath:   location,
		FileSize:   content.Size(),
	}
	if months := nameMonths(u.name); months != allMonths {
		args.PartitionValues = map[int]any{args.Spec.Field(0).FieldID: months.first}
	}
	return icebergtable.DataFileFromMetadata(args)
}

// commit commits a change, and retries after conflicts with other processes' commits.
func (b *Bucket) commit(ctx context.Context, team *teamTable, c change) error {
	for attempt := 1; ; attempt++ {
		var removed []dataFile
		var err error
		team, removed, err = b.resolve(ctx, team, c)
		switch {
		case err != nil && attempt > 1 && !errors.Is(err, table.ErrConflict):
			return b.outcomeUnknown(team, err)
		case err != nil, len(removed)+len(c.pending()) == 0:
			return err
		case attempt > maxCommitAttempts:
			return unavailable(fmt.Errorf("commit to Iceberg table %s: too many concurrent commits", team.name))
		}

		var isCommitted bool
		if team, isCommitted, err = b.tryCommit(ctx, team, c, removed); err != nil || isCommitted {
			return err
		}
	}
}

// tryCommit makes one commit attempt, and returns the reloaded table. False without an error means: retry safely.
func (b *Bucket) tryCommit(
	ctx context.Context, before *teamTable, c change, removed []dataFile,
) (*teamTable, bool, error) {
	var added []iceberg.DataFile
	for _, u := range c.pending() {
		if err := b.checkUnchanged(before, u.file); err != nil {
			return nil, false, err
		}
		added = append(added, u.file)
	}
	writer := newSnapshotWriter(before, c.operation, added, removed)
	request, err := writer.write(ctx)
	if err != nil {
		b.discard(ctx, before, writer.written...)
		if errors.Is(err, errMetadataMissing) {
			if after, err := b.tables.load(ctx, before.name); err == nil && after.snapshotID() != before.snapshotID() {
				return after, false, nil
			}
		}
		return nil, false, unavailable(fmt.Errorf("prepare a commit to Iceberg table %s: %w", before.name, err))
	}
	if err := addExpiry(&request, before, snapshotRetention); err != nil {
		b.logger.Warn("cannot expire old snapshots; they still use space in the bucket",
			zap.String("table", before.name), zap.Error(err))
	}

	_, _, commitErr := b.catalog.CommitTable(ctx, before.Identifier(), request.Requirements, request.Updates)
	after, err := b.tables.load(ctx, before.name)
	if err != nil {
		return nil, false, b.outcomeUnknown(before, errors.Join(commitErr, err))
	}
	if commitErr != nil && after.SnapshotByID(writer.snapshot.SnapshotID) == nil {
		// While the snapshot is unchanged, a commit request that is still in flight may yet succeed.
		if !errors.Is(commitErr, icebergtable.ErrCommitFailed) && after.snapshotID() == before.snapshotID() {
			return nil, false, b.outcomeUnknown(before, commitErr)
		}
		// Delete the files written for this attempt, except for manifests that the table uses. The commit may have
		// succeeded after all, and its snapshot may be missing only because it has already expired.
		b.discard(ctx, before, slices.DeleteFunc(writer.written, after.hasManifest)...)
		return after, false, nil
	}

	for _, u := range c.pending() {
		u.isCommitted = true
	}
	// The commit is already durable, so a failed cleanup is only logged.
	if err := b.deleteExpired(ctx, before, after); err != nil {
		b.logger.Warn("failed to delete the files of expired snapshots", zap.String("table", after.name), zap.Error(err))
	}
	return after, true, nil
}

// checkUnchanged fails if the table's partitioning or schema no longer fits an uploaded file.
func (b *Bucket) checkUnchanged(team *teamTable, file iceberg.DataFile) error {
	if int(file.SpecID()) != team.Metadata().DefaultPartitionSpec() {
		return fmt.Errorf("the partitioning of Iceberg table %s has changed", team.name)
	}
	if _, err := missingFields(team.Schema(), team.Metadata().LastColumnID(), b.schema); err != nil {
		return fmt.Errorf("the schema of Iceberg table %s has changed: %w", team.name, err)
	}
	return nil
}

func (b *Bucket) outcomeUnknown(team *teamTable, cause error) error {
	b.tables.invalidate()
	return unavailable(fmt.Errorf("commit to Iceberg table %s: %w: %w", team.name, errOutcomeUnknown, cause))
}

// discard deletes files that no snapshot will refer to.
func (b *Bucket) discard(ctx context.Context, team *teamTable, locations ...string) {
	if err := team.deleteFiles(ctx, locations); err != nil {
		b.logger.Warn("failed to delete an uncommitted file", zap.String("table", team.name), zap.Error(err))
	}
}
