/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package fsynctest simulates power failures. The code under test works on real files, and a [Syncer] records what it
// made durable. [Syncer.Crash] returns a new directory with what would be on the disk after a restart:
//
//	syncer := fsynctest.New(t, dir)
//	writeSomething(dir, syncer)
//	checkRecovery(syncer.Crash())
//
// The model is the least that POSIX guarantees: SyncFile makes the content of a file durable, SyncDir the entries of
// one directory, and neither implies the other.
package fsynctest

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

var (
	// ErrInjected is the error of the sync that [Syncer.FailAt] selects.
	ErrInjected = errors.New("injected sync failure")
	// ErrPowerFailure is the error of the sync that [Syncer.CrashAt] selects, and of all later ones.
	ErrPowerFailure = errors.New("simulated power failure")
)

// Syncer is a fsync.Syncer that records what is durable, and never calls fsync. It is safe for concurrent use.
type Syncer struct {
	t    testing.TB
	root string

	mu            sync.Mutex
	inodes        inodeTable
	rootInode     *inode
	alwaysDurable []string
	syncs         int
	failAt        int
	crashAt       int
	crashRandom   *rand.Rand
	crashImage    string
}

// New returns a Syncer for the files under the directory root, which must exist. What it contains now is durable.
func New(t testing.TB, root string) *Syncer {
	t.Helper()
	s := &Syncer{t: t, root: root}
	t.Cleanup(s.Close)

	var err error
	if s.rootInode, err = s.inodes.lookup(root); err != nil {
		t.Fatalf("fsynctest: %v", err)
	}
	tree, err := s.inodes.scan(root)
	if err != nil {
		t.Fatalf("fsynctest: %v", err)
	}
	for dir, entries := range tree {
		dir.entries = entries
	}
	for _, node := range s.inodes {
		if err := node.recordContent(); err != nil {
			t.Fatalf("fsynctest: %v", err)
		}
	}
	return s
}

// Close closes the handle that the Syncer keeps for each file. The end of the test does so too, but a test with many
// Syncers would run out of open files before then.
func (s *Syncer) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inodes.close()
}

// AlwaysDurable declares that files whose base names match a pattern, such as "*.db", sync themselves. A crash keeps
// their current names and content, provided that their directory survives. Do not crash while they are being written.
func (s *Syncer) AlwaysDurable(patterns ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.alwaysDurable = append(s.alwaysDurable, patterns...)
}

// Syncs returns the number of calls to SyncFile and SyncDir so far.
func (s *Syncer) Syncs() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.syncs
}

// FailAt makes the nth sync from now return [ErrInjected] and have no effect. 1 is the next sync, and 0 is none.
func (s *Syncer) FailAt(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failAt = s.syncs + n
}

// CrashAt cuts the power just before the nth sync from now takes effect. 1 is the next sync, and 0 is none. That sync
// and all later ones return [ErrPowerFailure], and Crash and CrashPartially return the image of that moment. random may
// be nil; see [Syncer.CrashPartially].
func (s *Syncer) CrashAt(n int, random *rand.Rand) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.crashAt = s.syncs + n
	s.crashRandom = random
}

// Crashed reports whether the sync that CrashAt selected was reached.
func (s *Syncer) Crashed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.crashImage != ""
}

// Crash returns a new directory that contains only what is durable. It changes neither the root nor the Syncer. To
// continue on the new directory, create a new Syncer for it.
func (s *Syncer) Crash() string {
	return s.CrashPartially(nil)
}

// CrashPartially is like Crash, but random decides which unsynced creations, renames, deletions and writes survive. An
// unsynced append may be cut at any byte, and its end may read as zeros. If random is nil, nothing of them survives.
func (s *Syncer) CrashPartially(random *rand.Rand) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.crashImage != "" {
		return s.crashImage
	}
	return s.writeImage(random)
}

// SyncFile implements fsync.Syncer. For a large file that has grown, it reads only the new bytes, unless the first or
// last 4 KiB of the old ones have changed.
func (s *Syncer) SyncFile(file *os.File) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.beginSync(); err != nil {
		return err
	}
	node, err := s.inodes.lookupFile(file)
	if err != nil {
		return err
	}
	return node.recordContent()
}

// SyncDir implements fsync.Syncer.
func (s *Syncer) SyncDir(path string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.beginSync(); err != nil {
		return err
	}
	dir, err := s.inodes.lookup(path)
	if err != nil {
		return err
	}
	entries, err := s.inodes.readDir(path)
	if err != nil {
		return err
	}
	dir.entries = entries
	return nil
}

// beginSync counts a sync, and returns the error that is injected into it.
func (s *Syncer) beginSync() error {
	s.syncs++
	if s.syncs == s.crashAt && s.crashImage == "" {
		s.crashImage = s.writeImage(s.crashRandom)
	}
	switch {
	case s.crashImage != "":
		return ErrPowerFailure
	case s.syncs == s.failAt:
		return ErrInjected
	default:
		return nil
	}
}

// writeImage writes what survives a crash to a new directory. It can run on any goroutine, so it must not call Fatal.
func (s *Syncer) writeImage(random *rand.Rand) string {
	path := filepath.Join(s.t.TempDir(), "crash")
	tree, err := s.inodes.scan(s.root)
	if err == nil {
		image := image{current: tree, alwaysDurable: s.alwaysDurable, random: random, survivors: map[*inode]bool{}}
		err = image.writeDir(path, s.rootInode)
	}
	if err != nil {
		s.t.Errorf("fsynctest: write the crash image: %v", err)
	}
	return path
}
