/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"math/rand/v2"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync/fsynctest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// machine runs a table on a disk that can lose power, with a bucket that has versioning and can fail.
type machine struct {
	t        *testing.T
	dir      string
	syncer   *fsynctest.Syncer
	versions oldVersions

	// These are set by start.
	bucket *objstoretest.FaultyBucket
	db     *DB
}

func newMachine(t *testing.T) *machine {
	m := &machine{t: t}
	m.mount(t.TempDir())
	t.Cleanup(m.abandon)
	return m
}

func (m *machine) mount(dir string) {
	if m.syncer != nil {
		m.syncer.Close()
	}
	m.dir = dir
	m.syncer = fsynctest.New(m.t, dir)
	m.syncer.AlwaysDurable("*.db")
}

func (m *machine) start(options Options) (err error) {
	directory := objstore.NewDirectory(m.dir, m.syncer)
	m.bucket = objstoretest.NewFaultyBucket(versionedBucket{Storage: directory, versions: &m.versions})
	options.Dir = m.dir
	options.Syncer = m.syncer
	options.Bucket = m.bucket
	m.db, err = Open(options)
	return err
}

func (m *machine) scoreBucket() *objstoretest.FaultyBucket {
	return m.bucket.Scores().(*objstoretest.FaultyBucket)
}

// shutDown closes the table, and checks that it leaves no file of the bucket open.
func (m *machine) shutDown() error {
	m.t.Helper()
	err := m.db.Close()
	m.db = nil
	if readers := m.bucket.OpenReaders() + m.scoreBucket().OpenReaders(); readers != 0 {
		m.t.Errorf("got %d open files after Close, want none", readers)
	}
	return err
}

// cutPower leaves what is durable, and the part of the rest that random selects. random may be nil.
func (m *machine) cutPower(random *rand.Rand) {
	image := m.syncer.CrashPartially(random)
	m.abandon()
	m.mount(image)
}

// abandon releases the resources of the table without letting it reach the bucket.
func (m *machine) abandon() {
	if m.db != nil {
		m.bucket.Before(func(objstoretest.Op, string) error { return table.ErrUnavailable })
		m.scoreBucket().Before(func(objstoretest.Op, string) error { return table.ErrUnavailable })
		_ = m.shutDown()
	}
}
