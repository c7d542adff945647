/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
)

// listSegments returns the segments in the directory, oldest first.
func (h *Head) listSegments() ([]segmentName, error) {
	entries, err := os.ReadDir(h.options.Dir)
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

func (h *Head) checkVersions() error {
	names, err := h.listSegments()
	if err != nil {
		return err
	}
	for _, name := range names {
		// A running server can rename or delete a segment meanwhile.
		if err := checkSegmentVersion(h.dir, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (h *Head) writeFile(name string, write func(io.Writer) error) error {
	dir := h.options.Dir
	return fsync.WriteFile(h.options.Syncer, filepath.Join(dir, name), filepath.Join(dir, tempName), write)
}
