/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/apache/iceberg-go/puffin"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/cloudbucket"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const statisticsExtension = ".stats"

// Sweep implements objstore.Sweeper. It searches the files of each table that are not data files of its current
// snapshot. A table keeps its old snapshots unless one of them may have a match.
func (b *Bucket) Sweep(ctx context.Context, search objstore.Search) []error {
	var errs []error
	if fallback, canSweep := b.fallback.(objstore.Sweeper); canSweep {
		errs = fallback.Sweep(ctx, search)
	}
	tables, faults, err := b.tables.all(ctx)
	if err != nil {
		return append(errs, fmt.Errorf("cannot check old snapshots: %w", err))
	}
	for _, name := range slices.Sorted(maps.Keys(faults)) {
		errs = append(errs, fmt.Errorf("cannot check the old snapshots of Iceberg table %s: it cannot be loaded", name))
	}

	slices.SortFunc(tables, func(a, b *teamTable) int { return strings.Compare(a.name, b.name) })
	for _, team := range tables {
		s := &tableSweep{bucket: b, team: team, search: search}
		err := s.run(ctx)
		if err != nil && !errors.Is(err, errors.ErrUnsupported) {
			err = fmt.Errorf("cannot finish checking Iceberg table %s: %w", team.name, err)
		}
		errs = append(errs, s.remains...)
		if err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

// tableSweep is the sweep of one table. It names files by their keys.
type tableSweep struct {
	bucket *Bucket
	search objstore.Search

	// team, and what its snapshots refer to, change with each reload.
	team *teamTable
	// referenced has the data files and delete files of all snapshots.
	referenced map[string]bool
	// known has the locations of the current data files, and of the manifests, lists and statistics of all snapshots.
	known []string
	// revealing are the manifests that have values of a removed file.
	revealing []string

	remains []error
}

func (s *tableSweep) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, cloudbucket.WriteTimeout)
	defer cancel()
	prefixes, err := s.team.keyPrefixes()
	if err != nil {
		return err
	}
	suspects, err := s.findSuspects(ctx, prefixes)
	if err != nil {
		return err
	}

	if len(suspects) > 0 || len(s.revealing) > 0 {
		if _, _, err := s.bucket.dropHistory(ctx, s.team, 0); err != nil {
			s.remains = append(s.remains, fmt.Errorf("%s: %w", s.team.Location(), err))
		}
		if err := s.reload(ctx); err != nil {
			return err
		}
	}
	for _, key := range suspects {
		if err := s.purgeFile(ctx, key); err != nil {
			s.remains = append(s.remains, fmt.Errorf("%s may contain it: %w", s.objectLocation(key), err))
		}
	}
	for _, manifest := range s.revealing {
		s.remains = append(s.remains, fmt.Errorf("%s has values of a removed file: "+
			"remove old tags and branches, or rewrite the manifests with the engine that wrote them", manifest))
	}

	for _, prefix := range prefixes {
		// A version of a file that the table still needs may be the only way to restore it.
		isObsolete := func(key string) bool { return !s.referenced[key] && s.mayMatch(key) }
		if err := s.team.storage.PurgeMatching(ctx, prefix, isObsolete); err != nil {
			return err
		}
	}
	return nil
}

// keyPrefixes returns where the files of a table are.
func (t *teamTable) keyPrefixes() ([]string, error) {
	provider, err := t.LocationProvider()
	if err != nil {
		return nil, err
	}
	root := objectKey(strings.TrimSuffix(t.Location(), "/") + "/")
	if data := path.Dir(objectKey(provider.NewDataLocation("file"))) + "/"; !strings.HasPrefix(data, root) {
		return []string{root, data}, nil
	}
	return []string{root}, nil
}

func (s *tableSweep) reload(ctx context.Context) error {
	team, err := s.bucket.tables.load(ctx, s.team.name)
	if err != nil {
		return err
	}
	s.team, err = s.bucket.tables.read(ctx, team, func(team *teamTable) error { return s.takeInventory(ctx, team) })
	return err
}

func (s *tableSweep) takeInventory(ctx context.Context, team *teamTable) error {
	manifests, err := team.readManifestLists(ctx, team.manifests, team.Metadata().Snapshots()...)
	if err != nil {
		return err
	}
	s.referenced, s.known = map[string]bool{}, team.metadataFiles()
	for _, m := range manifests {
		content, err := team.readManifest(ctx, m)
		if err != nil {
			return err
		}
		for _, location := range content.locations() {
			s.referenced[objectKey(location)] = true
		}
		s.known = append(s.known, m.FilePath())
		if !m.hasDeletes() && team.hasManifest(m.FilePath()) {
			s.known = append(s.known, content.locations()...)
		}
	}
	s.revealing, err = team.findRevealing(ctx, manifests)
	return err
}

// findSuspects returns the files that may have a match, apart from the data files of the current snapshot.
func (s *tableSweep) findSuspects(ctx context.Context, prefixes []string) ([]string, error) {
	// Listing comes first, so that a file that is committed meanwhile does not look like an orphan.
	candidates := map[string]bool{}
	for _, prefix := range prefixes {
		objects, err := s.team.storage.ListAll(ctx, prefix)
		if err != nil {
			return nil, err
		}
		for _, object := range objects {
			candidates[object.Name] = true
		}
	}
	if err := s.reload(ctx); err != nil {
		return nil, err
	}

	maps.Copy(candidates, s.referenced)
	// Manifests and statistics describe the files of their snapshot, and expire with it.
	for _, location := range s.known {
		delete(candidates, objectKey(location))
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(candidates)), func(key string) bool {
		return !s.mayMatch(key) || !s.isSuspect(ctx, key)
	}), nil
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

func (s *tableSweep) objectLocation(key string) string {
	root := s.team.Location() + "/"
	return strings.TrimSuffix(root, objectKey(root)) + key
}

func (s *tableSweep) mayMatch(key string) bool {
	name, _ := parseLocation(s.team.name, s.objectLocation(key), allDays)
	return s.search.MayMatch(name.String())
}

// isSuspect reports whether a file has a match, or could have one and cannot be searched.
func (s *tableSweep) isSuspect(ctx context.Context, key string) bool {
	extension := path.Ext(key)
	isManifestList := extension == ".avro" && strings.HasPrefix(path.Base(key), "snap-")
	// These describe the table or mark positions. They have no values of rows.
	isPlain := slices.Contains([]string{".json", ".gz", ".text", ".crc", ".puffin"}, extension)
	if isManifestList || isPlain {
		return false
	}

	content, err := s.team.storage.OpenCurrent(ctx, key)
	if err != nil {
		return !errors.Is(err, table.ErrNotFound)
	}
	defer content.Close() // A cloud reader can be closed twice.
	switch {
	case content.Size() == 0:
		return false
	case extension == ".avro":
		return mayHaveValues(io.NewSectionReader(content, 0, content.Size()))
	case extension == statisticsExtension:
		// Some catalogs forget the statistics of a snapshot at the next commit.
		blobs, err := readBlobs(content)
		isOld := func(blob puffin.BlobMetadata) bool { return blob.SnapshotID != s.team.snapshotID() }
		return err != nil || slices.ContainsFunc(blobs, isOld)
	case hasOnlyPositions(content):
		return false
	default:
		matches, err := s.search.Matches(ctx, key, content)
		return matches || err != nil
	}
}

// readBlobs returns what a statistics file in the Puffin format describes.
func readBlobs(content objstore.Reader) ([]puffin.BlobMetadata, error) {
	reader, err := puffin.NewReader(io.NewSectionReader(content, 0, content.Size()))
	if err != nil {
		return nil, err
	}
	return reader.Blobs(), nil
}

// isExpiredStatistics reports whether a file describes only snapshots that neither exist nor can still be committed.
func (s *tableSweep) isExpiredStatistics(key string, content objstore.Reader) bool {
	if path.Ext(key) != statisticsExtension {
		return false
	}
	blobs, err := readBlobs(content)
	return err == nil && !slices.ContainsFunc(blobs, func(blob puffin.BlobMetadata) bool {
		return s.team.SnapshotByID(blob.SnapshotID) != nil || blob.SequenceNumber > s.team.Metadata().LastSequenceNumber()
	})
}

// purgeFile deletes a file that no snapshot refers to, if Sidenote has uploaded it or it has expired statistics.
// Another engine may yet commit any other file of its own, however old.
func (s *tableSweep) purgeFile(ctx context.Context, key string) error {
	if s.referenced[key] {
		return errors.New("it is a delete file that still applies, or belongs to a snapshot that cannot expire: " +
			"compact the table, and remove old tags and branches")
	}
	content, err := s.team.storage.OpenCurrent(ctx, key)
	if errors.Is(err, table.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	defer content.Close()

	switch _, uploaded := parseLocation(s.team.name, s.objectLocation(key), allDays); {
	case s.isExpiredStatistics(key, content):
		return s.team.storage.DeleteCurrent(ctx, key)
	case uploaded.IsZero():
		return errors.New("it is an orphan file of another engine: delete it")
	case s.bucket.now().Sub(uploaded) < cloudbucket.WriteTimeout:
		return errors.New("its write is interrupted or ongoing: erase again in ten minutes")
	default:
		return s.team.storage.DeleteCurrent(ctx, key)
	}
}
