/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
)

// tempName is the temporary file that writeFile renames into place.
const tempName = "temp"

// directory is the directory of a head's files. Its fields never change.
type directory struct {
	path   string
	root   *os.Root
	syncer fsync.Syncer
}

// openDirectory also creates the directory, unless the head is read-only.
func openDirectory(options *Options) (*directory, error) {
	if !options.ReadOnly {
		if err := fsync.MkdirAll(options.Syncer, options.Dir); err != nil {
			return nil, err
		}
	}
	root, err := os.OpenRoot(options.Dir)
	if err != nil {
		return nil, err
	}
	return &directory{path: options.Dir, root: root, syncer: options.Syncer}, nil
}

// join returns the path of a file in the directory.
func (d *directory) join(name string) string {
	return filepath.Join(d.path, name)
}

// sync makes the creation, renaming and deletion of files durable.
func (d *directory) sync() error {
	return d.syncer.SyncDir(d.path)
}

// listSegments returns the segments in the directory, oldest first.
func (d *directory) listSegments() ([]segmentName, error) {
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return nil, err
	}
	var names []segmentName
	for _, entry := range entries {
		if name, isSegment := parseSegmentName(entry.Name()); isSegment {
			names = append(names, name)
		}
	}
	return names, nil
}

func (d *directory) checkVersions() error {
	names, err := d.listSegments()
	if err != nil {
		return err
	}
	for _, name := range names {
		// A running server can rename or delete a segment meanwhile.
		if err := checkSegmentVersion(d.root, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// openSegments opens all of the segments, or none.
func (d *directory) openSegments(names []segmentName, flag int) ([]*segment, error) {
	var segments []*segment
	for _, name := range names {
		s, err := openSegment(d.root, name, flag)
		if err != nil {
			releaseAll(segments)
			return nil, err
		}
		segments = append(segments, s)
	}
	return segments, nil
}

// createSegment durably creates an empty segment, and opens it.
func (d *directory) createSegment(name segmentName) (s *segment, err error) {
	err = d.writeFile(name.fileName(), func(w io.Writer) error {
		_, err := w.Write(name.header())
		return err
	})
	if err == nil {
		s, err = openSegment(d.root, name, os.O_RDWR)
	}
	if err != nil {
		// Ignore a failed removal: after a restart, the leftover file becomes the open segment, which loses nothing.
		_ = d.root.Remove(name.fileName())
		return nil, fmt.Errorf("create segment: %w", err)
	}
	return s, nil
}

// writeFile writes a file atomically and durably. Calls must not be concurrent, because they share a temporary file.
func (d *directory) writeFile(name string, write func(io.Writer) error) error {
	return fsync.WriteFile(d.syncer, d.join(name), d.join(tempName), write)
}
