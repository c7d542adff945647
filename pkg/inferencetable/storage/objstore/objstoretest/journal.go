/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstoretest

import (
	"context"
	"errors"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// OpJournal stands for all methods of a bucket's journal. The name begins with the method, as in "Put servers/0.json".
const OpJournal Op = "Journal"

// Journal implements objstore.Storage. Its calls go through the hooks of b.
func (b *FaultyBucket) Journal() objstore.Journal {
	return faultyJournal{bucket: b, journal: b.storage.Journal()}
}

type faultyJournal struct {
	bucket  *FaultyBucket
	journal objstore.Journal
}

func (j faultyJournal) List(ctx context.Context, prefix string) (objects []objstore.Object, err error) {
	err = j.bucket.intercept(OpJournal, "List "+prefix, func() (err error) {
		objects, err = j.journal.List(ctx, prefix)
		return err
	})
	return objects, err
}

func (j faultyJournal) Get(ctx context.Context, name string) (content []byte, err error) {
	err = j.bucket.intercept(OpJournal, "Get "+name, func() (err error) {
		content, err = j.journal.Get(ctx, name)
		return err
	})
	return content, err
}

func (j faultyJournal) Put(ctx context.Context, name string, content []byte) error {
	return j.bucket.intercept(OpJournal, "Put "+name, func() error { return j.journal.Put(ctx, name, content) })
}

func (j faultyJournal) Delete(ctx context.Context, name string) error {
	return j.bucket.intercept(OpJournal, "Delete "+name, func() error { return j.journal.Delete(ctx, name) })
}

func (j faultyJournal) PurgeVersions(ctx context.Context, prefix string) error {
	purge := func() error { return j.journal.PurgeVersions(ctx, prefix) }
	return j.bucket.intercept(OpJournal, "PurgeVersions "+prefix, purge)
}

func testJournal(f *fixture) {
	ctx, journal := f.Context(), f.storage.Journal()
	put := func(name, content string) {
		if err := journal.Put(ctx, name, []byte(content)); err != nil {
			f.Fatal(err)
		}
	}
	list := func(prefix string, want ...string) []objstore.Object {
		objects, err := journal.List(ctx, prefix)
		hasName := func(object objstore.Object, name string) bool { return object.Name == name }
		if err != nil || !slices.EqualFunc(objects, want, hasName) {
			f.Fatalf("List(%q) = %v, %v, want %q", prefix, objects, err, want)
		}
		return objects
	}

	list("a/")
	put("a/2/x", "old")
	put("a/1/x", "one")
	put("b/1/x", "other")
	list("a/", "a/1/x", "a/2/x")
	before := list("a/2", "a/2/x")

	put("a/2/x", "new")
	if after := list("a/2", "a/2/x"); after[0].Version == before[0].Version {
		f.Errorf("the version is still %q after Put", after[0].Version)
	}
	if content, err := journal.Get(ctx, "a/2/x"); string(content) != "new" || err != nil {
		f.Errorf("Get = %q, %v, want the new content", content, err)
	}

	if err := errors.Join(journal.Delete(ctx, "a/2/x"), journal.Delete(ctx, "a/2/x")); err != nil {
		f.Fatal(err)
	}
	list("a/", "a/1/x")
	if _, err := journal.Get(ctx, "a/2/x"); !errors.Is(err, table.ErrNotFound) {
		f.Errorf("Get after Delete = %v, want ErrNotFound", err)
	}
	if objects, err := f.bucket.List(ctx, ""); len(objects) > 0 || err != nil {
		f.Errorf("the bucket lists %v, %v, want nothing of its journal", objects, err)
	}
}
