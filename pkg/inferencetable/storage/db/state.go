/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	stateName          = "state.json"
	stateFormatVersion = 1
)

// state is what a table remembers across restarts, apart from its events. It holds no payloads.
type state struct {
	FormatVersion int `json:"format_version"`
	// Owner identifies this volume. A bucket without a catalog records it as its owner.
	Owner string `json:"owner"`
	// StatusNumber is the Number of the last serverStatus that this volume has published.
	StatusNumber uint64 `json:"status_number,omitempty"`
	// Purges lists, sorted, the files whose old versions may still be in the bucket.
	Purges []string `json:"purges,omitempty"`
	// MergePurges lists, sorted, the recently merged files whose old versions must be deleted. Unlike for Purges, the
	// deletion is delayed, so that running queries of other engines, such as Trino, can finish.
	MergePurges []string `json:"merge_purges,omitempty"`
	// UnsupportedPurges lists one example file for each reason why the bucket cannot purge at all.
	UnsupportedPurges []string      `json:"unsupported_purges,omitempty"`
	Models            []table.Model `json:"models,omitempty"`
	// Uncompacted lists, sorted, the days and months that may need a merge.
	Uncompacted []calendarPeriod `json:"uncompacted,omitempty"`
	// DaysWithoutBodies holds a hash of the files that end on one day, for each day on which those were found to contain
	// no bodies. Body retention skips such files until their list changes.
	DaysWithoutBodies []string `json:"days_without_bodies,omitempty"`
	// ErasedAttributes lists, sorted, the names of the metadata attributes by which exchanges were erased.
	ErasedAttributes []string `json:"erased_attributes,omitempty"`
	// TeamBy is the last [Options.TeamBy], for the readers of the directory.
	TeamBy string `json:"team_by,omitempty"`
}

// stateFile keeps the state in memory and on disk. It is safe for concurrent use.
type stateFile struct {
	path   string
	syncer fsync.Syncer

	mu      sync.Mutex
	current state
}

// loadState reads the state of a directory. It is empty for a new table.
func loadState(dir string, syncer fsync.Syncer) (*stateFile, error) {
	file := &stateFile{path: filepath.Join(dir, stateName), syncer: syncer}
	content, err := os.ReadFile(file.path)
	if errors.Is(err, fs.ErrNotExist) {
		return file, nil
	}
	if err != nil {
		return nil, err
	}

	// Check the version first, because a newer format may be the cause of a decoding error.
	err = json.Unmarshal(content, &file.current)
	if version := file.current.FormatVersion; version > stateFormatVersion {
		return nil, fmt.Errorf("%s has format version %d, but this program reads only up to %d: upgrade Sidenote",
			file.path, version, stateFormatVersion)
	}
	if err != nil {
		return nil, fmt.Errorf("%s is corrupt: restore it from a backup, or delete both it and %s, which loses no rows: %w",
			file.path, objstore.OwnerName, err)
	}
	return file, nil
}

// get returns the state, whose slices must not be modified.
func (f *stateFile) get() state {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.current
}

// update changes the state, which is durable if the error is nil. After an error the change stays in memory, and is
// written by the next update. change must replace slices instead of modifying them.
func (f *stateFile) update(change func(*state)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.current)
	f.current.FormatVersion = stateFormatVersion

	return saveJSON(f.syncer, f.path, f.current)
}

// saveJSON replaces a file atomically and durably. Calls for one path must not be concurrent.
func saveJSON(syncer fsync.Syncer, path string, value any) error {
	err := fsync.WriteFile(syncer, path, path+".tmp", func(w io.Writer) error {
		encoder := json.NewEncoder(w)
		encoder.SetIndent("", "  ")
		return encoder.Encode(value)
	})
	if err != nil {
		return fmt.Errorf("save %s: %w", path, err)
	}
	return nil
}

// ensureOwner generates state.Owner for a new table. The host and time in it tell an operator who owns a bucket.
func (f *stateFile) ensureOwner(now time.Time) error {
	if f.get().Owner != "" {
		// Sync the directory, in case the previous process died before the file's name was durable.
		return f.syncer.SyncDir(filepath.Dir(f.path))
	}
	host, _ := os.Hostname() // The UUID makes the owner unique even without a host name.
	return f.update(func(s *state) {
		s.Owner = fmt.Sprintf("%s, since %s, %s", host, now.UTC().Format(time.DateTime), uuid.New().String())
	})
}

func sortedUnion[T ~string](a, b []T) []T {
	union := slices.Concat(a, b)
	slices.Sort(union)
	return slices.Compact(union)
}
