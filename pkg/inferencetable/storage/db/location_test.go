/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// site is a volume with buckets, each of which is a directory beside it. A catalog is only a name.
type site struct {
	t            *testing.T
	root, volume string
	isDown       bool
	rows         int
}

func (s *site) path(bucket string) string {
	return filepath.Join(s.root, cmp.Or(bucket, s.volume))
}

// run starts a server, adds rows, and shuts it down.
func (s *site) run(bucket, catalog string, rows int) error {
	files := faultyDirectory(s.path(bucket))
	if s.isDown {
		files.Before(func(objstoretest.Op, string) error { return table.ErrUnavailable })
	}
	db, err := Open(Options{
		Dir: s.path(""), Bucket: files, Location: objstore.Location{Bucket: bucket, Catalog: catalog},
		Syncer: fsync.None{}, Now: atNoon,
	})
	if err != nil {
		return err
	}
	ownerErr := db.AcquireOwnership(s.t.Context())
	for range rows {
		s.rows++
		check(s.t, numberedExchange(s.rows).appendTo(s.t.Context(), db))
	}
	if err := errors.Join(ownerErr, db.Close()); err != nil && !s.isDown {
		return err
	}
	return nil
}

func (s *site) want(want error, bucket, catalog string, rows int) {
	s.t.Helper()
	if err := s.run(bucket, catalog, rows); !errors.Is(err, want) {
		s.t.Fatalf("bucket %q and catalog %q: got error %v, want %v", bucket, catalog, err, want)
	}
}

func (s *site) move(from, to string, patterns ...string) {
	check(s.t, os.MkdirAll(s.path(to), 0o700))
	for _, pattern := range patterns {
		paths, err := filepath.Glob(filepath.Join(s.path(from), pattern))
		check(s.t, err)
		for _, path := range paths {
			check(s.t, os.Rename(path, filepath.Join(s.path(to), filepath.Base(path))))
		}
	}
}

func TestVolumeKnowsItsStorage(t *testing.T) {
	for name, steps := range map[string]func(*site){
		"from the volume to a bucket and back": func(s *site) {
			s.want(nil, "", "", 1)
			s.want(ErrMoved, "a", "", 0)
			s.move("", "a", objstore.RequestsName, objstore.JournalName)
			s.want(nil, "a", "", 0)
			s.want(ErrMoved, "", "", 0)
			s.move("a", "", objstore.RequestsName, objstore.OwnerName)
			s.want(nil, "", "", 1)
		},
		"to another bucket": func(s *site) {
			s.want(nil, "a", "", 1)
			s.want(ErrMoved, "b", "", 0)
			s.move("a", "b", objstore.RequestsName)
			s.want(ErrMoved, "b", "", 0)
			s.move("a", "b", objstore.OwnerName)
			s.want(nil, "b", "", 0)
			s.want(ErrMoved, "a", "", 0)
		},
		"a catalog is added, and stays": func(s *site) {
			s.want(nil, "a", "", 1)
			s.want(ErrMoved, "", "prod", 0)
			s.want(nil, "a", "prod", 1)
			s.want(ErrMoved, "a", "", 0)
			s.want(ErrMoved, "a", "test", 0)
		},
		"the rows are left behind": func(s *site) {
			s.want(nil, "a", "", 1)
			_, remedy, _ := strings.Cut(fmt.Sprint(s.run("b", "", 0)), "To leave the rows behind, delete ")
			check(s.t, os.Remove(remedy))
			s.want(nil, "b", "", 1)
			s.want(ErrMoved, "c", "", 0)
		},
		"a catalog gets a bucket": func(s *site) {
			s.want(nil, "", "prod", 1)
			s.move("", "a", objstore.RequestsName)
			s.want(ErrMoved, "a", "prod", 0)
			s.move("", "a", objstore.JournalName)
			s.want(nil, "a", "prod", 1)
		},
		"only the servers of the catalog share its bucket": func(s *site) {
			s.want(nil, "a", "", 1)
			s.want(nil, "a", "prod", 0)
			s.volume = "second"
			s.want(ErrOwned, "a", "", 0)
			s.want(ErrOwned, "a", "test", 0)
			s.want(nil, "a", "prod", 1)
		},
		"a location without rows is corrected": func(s *site) {
			s.want(nil, "unused", "", 0)
			s.isDown = true
			s.want(nil, "mistyped", "", 1)
			s.isDown = false
			s.want(nil, "a", "", 0)
			s.want(ErrMoved, "unused", "", 0)
		},
		"an outage stops only a move": func(s *site) {
			s.want(nil, "a", "", 1)
			s.isDown = true
			s.want(nil, "a", "", 1)
			s.want(table.ErrUnavailable, "b", "", 0)
		},
	} {
		t.Run(name, func(t *testing.T) { steps(&site{t: t, root: t.TempDir(), volume: "first"}) })
	}
}
