/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
	"uuid"

	"github.com/apache/iceberg-go"
	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

// New files are merged into manifests of their month that have fewer than fullManifestFiles files. This keeps commits
// cheap, manifests few, and each manifest's range of months narrow.
const fullManifestFiles = 128

// snapshotWriter writes the manifests and the manifest list of one snapshot, as https://iceberg.apache.org/spec/
// defines them. It replaces the transactions of iceberg-go 0.7.0, which read all manifests of the table to remove one
// file. On a table with a year of data and one to ten files a day, they take three to four times as much CPU time.
type snapshotWriter struct {
	team     *teamTable
	snapshot icebergtable.Snapshot
	added    []iceberg.DataFile
	removed  []dataFile

	// counts holds the counters for the snapshot's summary.
	counts map[string]int64
	// written lists the locations of the new files.
	written []string
}

func newSnapshotWriter(
	team *teamTable, operation icebergtable.Operation, added []iceberg.DataFile, removed []dataFile,
) *snapshotWriter {
	snapshot := icebergtable.Snapshot{
		SnapshotID:  1 + rand.Int64N(math.MaxInt64),
		TimestampMs: time.Now().UnixMilli(),
		SchemaID:    new(team.Schema().ID),
		Summary:     &icebergtable.Summary{Operation: operation, Properties: iceberg.Properties{}},
	}
	if team.CurrentSnapshot() != nil {
		snapshot.ParentSnapshotID = new(team.snapshotID())
	}
	if team.Metadata().Version() >= 2 {
		snapshot.SequenceNumber = team.Metadata().LastSequenceNumber() + 1
	}
	return &snapshotWriter{team: team, snapshot: snapshot, added: added, removed: removed, counts: map[string]int64{}}
}

// write stores the snapshot's files, and returns a commit request that fails if another commit comes first.
func (w *snapshotWriter) write(ctx context.Context) (request icebergtable.TableCommit, err error) {
	manifests, err := w.writeManifests(ctx)
	if err != nil {
		return request, err
	}
	if err := w.writeList(ctx, manifests); err != nil {
		return request, err
	}
	w.summarize()

	builder, err := icebergtable.MetadataBuilderFromBase(w.team.Metadata(), w.team.MetadataLocation())
	if err != nil {
		return request, err
	}
	request.Requirements = []icebergtable.Requirement{
		icebergtable.AssertTableUUID(w.team.Metadata().TableUUID()),
		icebergtable.AssertRefSnapshotID(icebergtable.MainBranch, w.snapshot.ParentSnapshotID),
	}
	request.Updates = []icebergtable.Update{
		icebergtable.NewAddSnapshotUpdate(&w.snapshot),
		builder.NewRetainingSnapshotRefUpdate(icebergtable.MainBranch, w.snapshot.SnapshotID, icebergtable.BranchRef),
	}
	return request, nil
}

func (w *snapshotWriter) writeManifests(ctx context.Context) ([]iceberg.ManifestFile, error) {
	spec := w.team.Spec()
	var manifests, joined []iceberg.ManifestFile
	for _, m := range w.team.manifests {
		removals, err := w.countRemovals(ctx, m)
		if err != nil {
			return nil, err
		}
		isSmall := int(m.AddedDataFiles()+m.ExistingDataFiles())-removals < fullManifestFiles
		isOfSameMonth := slices.ContainsFunc(w.added, func(file iceberg.DataFile) bool {
			return m.months.overlaps(partitionMonths(file, &spec))
		})
		switch {
		case m.isEmpty():
		case isSmall && isOfSameMonth && !m.hasDeletes() && int(m.PartitionSpecID()) == spec.ID():
			joined = append(joined, m.ManifestFile)
		case removals > 0:
			rewritten, err := w.writeManifest(ctx, w.team.spec(m.ManifestFile), nil, m.ManifestFile)
			if err != nil {
				return nil, err
			}
			manifests = append(manifests, rewritten)
		default:
			manifests = append(manifests, m.ManifestFile)
		}
	}
	if len(w.added) == 0 {
		return manifests, nil
	}
	newest, err := w.writeManifest(ctx, &spec, w.added, joined...)
	return slices.Insert(manifests, 0, newest), err
}

func (w *snapshotWriter) countRemovals(ctx context.Context, m manifest) (int, error) {
	mayHave := func(file dataFile) bool { return m.months.overlaps(file.months) }
	if m.hasDeletes() || !slices.ContainsFunc(w.removed, mayHave) {
		return 0, nil
	}
	content, err := w.team.readManifest(ctx, m)
	if err != nil {
		return 0, err
	}
	count := 0
	for _, file := range content.files {
		if w.isRemoved(file.location) {
			count++
		}
	}
	return count, nil
}

func (w *snapshotWriter) isRemoved(location string) bool {
	return slices.ContainsFunc(w.removed, func(file dataFile) bool { return file.location == location })
}

// writeManifest writes a manifest with new files and the entries of other manifests.
func (w *snapshotWriter) writeManifest(
	ctx context.Context, spec *iceberg.PartitionSpec, added []iceberg.DataFile, sources ...iceberg.ManifestFile,
) (iceberg.ManifestFile, error) {
	if spec == nil {
		return nil, fmt.Errorf("the partition spec of %s is missing", sources[0].FilePath())
	}
	var content bytes.Buffer
	version, id := w.team.Metadata().Version(), w.snapshot.SnapshotID
	writer, err := iceberg.NewManifestWriter(version, &content, *spec, w.team.Schema(), id)
	if err != nil {
		return nil, err
	}
	for _, file := range added {
		if err := writer.Add(iceberg.NewManifestEntry(iceberg.EntryStatusADDED, &id, nil, nil, file)); err != nil {
			return nil, err
		}
		w.count(file, "added-data-files", "added-records", "added-files-size")
	}
	for _, source := range sources {
		if err := w.copyEntries(ctx, writer, source); err != nil {
			return nil, fmt.Errorf("rewrite %s: %w", source.FilePath(), err)
		}
	}
	if err := writer.Close(); err != nil {
		return nil, err
	}
	location, err := w.upload(ctx, uuid.New().String()+"-m0.avro", content.Bytes())
	if err != nil {
		return nil, err
	}
	return writer.ToManifestFile(location, int64(content.Len()))
}

func (w *snapshotWriter) copyEntries(
	ctx context.Context, writer *iceberg.ManifestWriter, source iceberg.ManifestFile,
) error {
	content, err := w.team.download(ctx, source.FilePath())
	if err != nil {
		return err
	}
	reader, err := iceberg.NewManifestReader(source, content)
	if err != nil {
		return err
	}
	return visitEntries(reader, func(entry iceberg.ManifestEntry) error {
		switch {
		case entry.Status() == iceberg.EntryStatusDELETED:
			return nil
		case w.isRemoved(entry.DataFile().FilePath()):
			// Record the removal as a DELETED entry, which other engines need to detect conflicts with their own commits.
			w.count(entry.DataFile(), "deleted-data-files", "deleted-records", "removed-files-size")
			return writer.Delete(entry)
		default:
			return writer.Existing(entry)
		}
	})
}

func (w *snapshotWriter) writeList(ctx context.Context, manifests []iceberg.ManifestFile) error {
	s, metadata := &w.snapshot, w.team.Metadata()
	if metadata.Version() >= 3 {
		// Count the rows that get new row IDs, which Iceberg v3 assigns to each manifest that lacks them.
		s.FirstRowID, s.AddedRows = new(metadata.NextRowID()), new(int64)
		for _, m := range manifests {
			if m.ManifestContent() == iceberg.ManifestContentData && m.FirstRowID() == nil {
				*s.AddedRows += m.AddedRows() + m.ExistingRows()
			}
		}
	}
	var content bytes.Buffer
	err := iceberg.WriteManifestList(metadata.Version(), &content, s.SnapshotID, s.ParentSnapshotID, &s.SequenceNumber,
		metadata.NextRowID(), manifests)
	if err != nil {
		return err
	}
	s.ManifestList, err = w.upload(ctx, fmt.Sprintf("snap-%d-0-%s.avro", s.SnapshotID, uuid.New()), content.Bytes())
	return err
}

func (w *snapshotWriter) upload(ctx context.Context, name string, content []byte) (string, error) {
	provider, err := w.team.LocationProvider()
	if err != nil {
		return "", err
	}
	location := provider.NewMetadataLocation(name)
	w.written = append(w.written, location)
	return location, w.team.storage.Put(ctx, objectKey(location), objstore.WriteBytes(content))
}

func (w *snapshotWriter) count(file iceberg.DataFile, filesKey, recordsKey, sizeKey string) {
	w.counts[filesKey]++
	w.counts[recordsKey] += file.Count()
	w.counts[sizeKey] += file.FileSizeBytes()
}

// summarize adds the counts and the totals, from which other engines estimate the size of the table.
func (w *snapshotWriter) summarize() {
	properties := w.snapshot.Summary.Properties
	for key, count := range w.counts {
		properties[key] = strconv.FormatInt(count, 10)
	}
	for key, change := range map[string]int64{
		"total-data-files":       w.counts["added-data-files"] - w.counts["deleted-data-files"],
		"total-records":          w.counts["added-records"] - w.counts["deleted-records"],
		"total-files-size":       w.counts["added-files-size"] - w.counts["removed-files-size"],
		"total-delete-files":     0,
		"total-position-deletes": 0,
		"total-equality-deletes": 0,
	} {
		const unknown = -1
		previous := int64(unknown)
		if parent := w.team.CurrentSnapshot(); parent == nil {
			previous = 0
		} else if parent.Summary != nil {
			previous = parent.Summary.Properties.GetInt64(key, unknown)
		}
		if previous != unknown {
			properties[key] = strconv.FormatInt(previous+change, 10)
		}
	}
}
