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
	"strings"

	"github.com/apache/iceberg-go"
	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// errMetadataMissing usually means that another process has expired the snapshot since the table was loaded.
var errMetadataMissing = errors.New("a manifest or a manifest list is missing")

var errDeleteFiles = errors.New("another engine has added delete files, which Sidenote does not apply: " +
	"compact the table with that engine until it has none, and delete rows only with sidenote erase")

// manifest is an entry of a manifest list.
type manifest struct {
	iceberg.ManifestFile
	months monthRange
	// cache holds the content, or nil until it is first needed. The channel also acts as a lock while the file is read.
	// Manifests are immutable, so all states of a table share the cache.
	cache chan *manifestContent
}

// manifestContent holds the entries of a manifest that are not marked as deleted.
type manifestContent struct {
	files []dataFile
	// isRevealing is set if the manifest stores column bounds of a removed file. Sidenote writes no such bounds, but
	// another engine may ignore metricsProperties.
	isRevealing bool
}

// dataFile is an object in a table. The zero value means that the object does not exist.
type dataFile struct {
	name, location string
	months         monthRange
	size           int64
}

func (f dataFile) exists() bool {
	return f.location != ""
}

// version returns the file's objstore version, which is based on its location, or "" if the file does not exist.
func (f dataFile) version() string {
	if !f.exists() {
		return ""
	}
	return versionPrefix + f.location
}

func (m manifest) hasDeletes() bool {
	return m.ManifestContent() == iceberg.ManifestContentDeletes
}

// isEmpty reports whether a manifest only says what a snapshot has removed.
func (m manifest) isEmpty() bool {
	return !m.HasAddedFiles() && !m.HasExistingFiles()
}

// hasDeleteFiles reports whether the current snapshot has delete files or deletion vectors.
func (t *teamTable) hasDeleteFiles() bool {
	return slices.ContainsFunc(t.manifests, func(m manifest) bool { return m.hasDeletes() && !m.isEmpty() })
}

func (c *manifestContent) locations() []string {
	var locations []string
	for _, file := range c.files {
		locations = append(locations, file.location)
	}
	return locations
}

// list returns the data files of the current snapshot whose names begin with prefix. It reads only the manifests of
// the months that the prefix allows.
func (t *teamTable) list(ctx context.Context, prefix string) ([]dataFile, error) {
	months := prefixMonths(prefix)
	var files []dataFile
	for _, m := range t.manifests {
		if m.hasDeletes() || !m.months.overlaps(months) {
			continue
		}
		content, err := t.readManifest(ctx, m)
		if err != nil {
			return nil, err
		}
		i, _ := slices.BinarySearchFunc(content.files, prefix, func(file dataFile, prefix string) int {
			return strings.Compare(file.name, prefix)
		})
		for ; i < len(content.files) && strings.HasPrefix(content.files[i].name, prefix); i++ {
			files = append(files, content.files[i])
		}
	}
	return files, nil
}

// find returns a block's data file in the current snapshot, or the zero value if there is none or t is nil.
func (t *teamTable) find(ctx context.Context, name block.Name) (dataFile, error) {
	if t == nil {
		return dataFile{}, nil
	}
	files, err := t.list(ctx, name.String())
	if i := slices.IndexFunc(files, func(file dataFile) bool { return file.name == name.String() }); i >= 0 {
		return files[i], err
	}
	return dataFile{}, err
}

// listMonths returns ranges that include the month of each data file, and allMonths if a file's month is unknown.
func (t *teamTable) listMonths(ctx context.Context) ([]monthRange, error) {
	var months []monthRange
	for _, m := range t.manifests {
		if m.months != allMonths {
			months = append(months, m.months)
			continue
		}
		content, err := t.readManifest(ctx, m)
		if err != nil {
			return nil, err
		}
		for _, file := range content.files {
			months = append(months, file.months)
		}
	}
	return months, nil
}

func (t *teamTable) hasManifest(location string) bool {
	return slices.ContainsFunc(t.manifests, func(m manifest) bool { return m.FilePath() == location })
}

// readManifestLists returns the distinct manifests of the snapshots. It reuses content that known has already cached.
func (t *teamTable) readManifestLists(
	ctx context.Context, known []manifest, snapshots ...icebergtable.Snapshot,
) ([]manifest, error) {
	caches := map[string]chan *manifestContent{}
	for _, m := range known {
		caches[m.FilePath()] = m.cache
	}
	var manifests []manifest
	seen := map[string]bool{}
	for _, snapshot := range snapshots {
		content, err := t.download(ctx, snapshot.ManifestList)
		if err != nil {
			return nil, err
		}
		files, err := iceberg.ReadManifestList(content)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", snapshot.ManifestList, err)
		}
		for _, file := range files {
			if seen[file.FilePath()] {
				continue
			}
			seen[file.FilePath()] = true
			m := manifest{ManifestFile: file, months: manifestMonths(file, t.spec(file)), cache: caches[file.FilePath()]}
			if m.cache == nil {
				m.cache = make(chan *manifestContent, 1)
				m.cache <- nil
			}
			manifests = append(manifests, m)
		}
	}
	return manifests, nil
}

func (t *teamTable) spec(file iceberg.ManifestFile) *iceberg.PartitionSpec {
	return t.Metadata().PartitionSpecByID(int(file.PartitionSpecID()))
}

func (t *teamTable) readManifest(ctx context.Context, m manifest) (content *manifestContent, err error) {
	select {
	case content = <-m.cache:
	case <-ctx.Done():
		return nil, unavailable(ctx.Err())
	}
	defer func() { m.cache <- content }()
	if content != nil {
		return content, nil
	}
	if content, err = t.parseManifest(ctx, m); err != nil {
		return nil, unavailable(fmt.Errorf("read %s: %w", m.FilePath(), err))
	}
	return content, nil
}

func (t *teamTable) parseManifest(ctx context.Context, m manifest) (*manifestContent, error) {
	file, err := t.download(ctx, m.FilePath())
	if err != nil {
		return nil, err
	}
	// Column statistics are most of a manifest, so decode them only if removed files must be checked.
	projection := iceberg.ManifestEntryProjection{IncludePruningStats: m.DeletedDataFiles() != 0}
	reader, err := iceberg.NewManifestReaderWithProjection(m.ManifestFile, file, projection)
	if err != nil {
		return nil, err
	}

	content := &manifestContent{}
	spec := t.spec(m.ManifestFile)
	err = visitEntries(reader, func(entry iceberg.ManifestEntry) error {
		location, months := entry.DataFile().FilePath(), partitionMonths(entry.DataFile(), spec)
		switch {
		case entry.Status() == iceberg.EntryStatusDELETED:
			content.isRevealing = content.isRevealing || hasValues(entry)
		case months.first < m.months.first || months.last > m.months.last:
			return fmt.Errorf("the month of %s is outside the bounds in the manifest list", location)
		default:
			name, _ := parseLocation(t.name, location, months)
			content.files = append(content.files, dataFile{
				name:     name.String(),
				location: location,
				months:   nameMonths(name),
				size:     entry.DataFile().FileSizeBytes(),
			})
		}
		return nil
	})
	slices.SortFunc(content.files, func(a, b dataFile) int { return strings.Compare(a.name, b.name) })
	return content, err
}

func visitEntries(reader *iceberg.ManifestReader, visit func(iceberg.ManifestEntry) error) error {
	defer reader.Close()
	for {
		entry, err := reader.ReadEntry()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = visit(entry)
		}
		if err != nil {
			return err
		}
	}
}

// download returns a manifest or a manifest list. The error never matches table.ErrNotFound, which would tell the
// callers of the bucket that an object is gone.
func (t *teamTable) download(ctx context.Context, location string) (io.Reader, error) {
	content, err := t.storage.ReadAll(ctx, objectKey(location))
	if errors.Is(err, table.ErrNotFound) {
		return nil, fmt.Errorf("%w: %s", errMetadataMissing, location)
	}
	return bytes.NewReader(content), err
}
