/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstoretest

import (
	"errors"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func newFaultyDirectory(t *testing.T) *FaultyBucket {
	return NewFaultyBucket(objstore.NewDirectory(t.TempDir(), fsync.None{}))
}

func TestFaultyBucketWithoutHooks(t *testing.T) {
	Suite{NewBucket: func(t *testing.T) objstore.Storage { return newFaultyDirectory(t) }}.Run(t)
}

func TestFaultyBucketHooks(t *testing.T) {
	bucket := newFaultyDirectory(t)
	f := &fixture{T: t, bucket: bucket}

	bucket.Before(Fail(OpCreate, table.ErrUnavailable))
	f.wantError("refused Create", bucket.Create(t.Context(), firstName, f.write("old")), table.ErrUnavailable)
	f.wantNames("")

	bucket.Before(Fail(OpRead, table.ErrUnavailable))
	bucket.After(Fail(OpCreate, table.ErrUnavailable))
	f.wantError("unanswered Create", bucket.Create(t.Context(), firstName, f.write("old")), table.ErrUnavailable)
	reader, err := bucket.Open(t.Context(), f.current(firstName))
	f.wantError("Open", err, nil)
	if _, err := reader.ReadAt(make([]byte, 1), 0); !errors.Is(err, table.ErrUnavailable) {
		t.Errorf("ReadAt: got error %v, want the injected one", err)
	}

	if creates, readers := bucket.Calls(OpCreate), bucket.OpenReaders(); creates != 2 || readers != 1 {
		t.Errorf("got %d calls of Create and %d open readers, want 2 and 1", creates, readers)
	}
	reader.Close()
	if readers := bucket.OpenReaders(); readers != 0 {
		t.Errorf("got %d open readers after Close", readers)
	}
}
