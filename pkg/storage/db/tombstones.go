/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/rowfilter"
)

const (
	tombstonesName = "tombstones.json"
	// maxTombstones bounds the file, which each erasure rewrites, to a few megabytes.
	maxTombstones     = 20_000
	tombstoneKeyBytes = 32
)

var errTooManyTombstones = errors.New("late events, because too many erasures apply to them already: " +
	"run erase again when earlier ones have expired")

// tombstoneFile is the content of tombstonesName. It has a new key whenever all tombstones have expired.
type tombstoneFile struct {
	Key        []byte                `json:"key,omitempty"`
	Tombstones []rowfilter.Tombstone `json:"tombstones,omitempty"`
}

// tombstoneStore keeps the tombstones of recent erasures, in memory and on disk. It is safe for concurrent use.
type tombstoneStore struct {
	path   string
	syncer fsync.Syncer
	limit  int

	// mu guards content, and is held while the file is written. Appends use only set, and so never wait for it.
	mu      sync.Mutex
	content tombstoneFile
	set     atomic.Pointer[rowfilter.TombstoneSet]
}

func newTombstoneStore(dir string, syncer fsync.Syncer) *tombstoneStore {
	return &tombstoneStore{path: filepath.Join(dir, tombstonesName), syncer: syncer, limit: maxTombstones}
}

// load must be called first.
func (s *tombstoneStore) load() error {
	encoded, err := os.ReadFile(s.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var content tombstoneFile
	if err == nil {
		if err := json.Unmarshal(encoded, &content); err != nil {
			return fmt.Errorf("%s is corrupt: delete it, and repeat the recent erasures: %w", s.path, err)
		}
	}
	s.use(content)
	return nil
}

func (s *tombstoneStore) matches(x *table.Exchange) bool {
	return s.set.Load().Matches(x)
}

// add durably records an erasure, for which matcher.NeedsTombstone must be true.
func (s *tombstoneStore) add(matcher *rowfilter.Matcher, now time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	key := s.content.Key
	if len(key) == 0 {
		key = make([]byte, tombstoneKeyBytes)
		_, _ = rand.Read(key) // It never fails.
	}
	added := matcher.NewTombstone(key, now)
	kept := slices.DeleteFunc(slices.Clone(s.content.Tombstones), added.Covers)
	if len(kept) >= s.limit {
		return errTooManyTombstones
	}
	return s.save(tombstoneFile{Key: key, Tombstones: append(kept, added)})
}

// expire deletes the tombstones that have expired before a time.
func (s *tombstoneStore) expire(before time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	isExpired := func(t rowfilter.Tombstone) bool { return t.ExpiresAt.Before(before) }
	switch kept := slices.DeleteFunc(slices.Clone(s.content.Tombstones), isExpired); len(kept) {
	case len(s.content.Tombstones):
		return nil
	case 0:
		return s.save(tombstoneFile{})
	default:
		return s.save(tombstoneFile{Key: s.content.Key, Tombstones: kept})
	}
}

func (s *tombstoneStore) save(content tombstoneFile) error {
	err := fsync.WriteFile(s.syncer, s.path, s.path+".tmp", func(w io.Writer) error {
		return json.NewEncoder(w).Encode(content)
	})
	if err != nil {
		return fmt.Errorf("save %s: %w", s.path, err)
	}
	s.use(content)
	return nil
}

func (s *tombstoneStore) use(content tombstoneFile) {
	s.content = content
	s.set.Store(rowfilter.NewTombstoneSet(content.Key, content.Tombstones))
}

// coverLateEvents makes an erasure by user or session apply to the events that have not arrived yet. It must precede
// the other steps, or an event could arrive in between.
func (s *tombstoneStore) coverLateEvents(
	matcher *rowfilter.Matcher, now time.Time,
) (isCovered bool, remains []string, err error) {
	if !matcher.NeedsTombstone() {
		return false, nil, nil
	}
	if err := checkPlausible(now); err != nil {
		return false, nil, err
	}
	err = s.add(matcher, now)
	if errors.Is(err, errTooManyTombstones) {
		return false, []string{err.Error()}, nil
	}
	return err == nil, nil, err
}
