/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstoretest

import (
	"errors"
	"io"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

// MustFind returns the current version of a name, and fails the test if there is none.
func MustFind(t testing.TB, bucket objstore.Bucket, name string) objstore.Object {
	t.Helper()
	objects, err := bucket.List(t.Context(), name)
	if err != nil || len(objects) != 1 {
		t.Fatalf("List(%q): got %v, %v, want one object", name, objects, err)
	}
	return objects[0]
}

// MustRead returns the content of an object, and fails the test if it cannot be read.
func MustRead(t testing.TB, bucket objstore.Bucket, object objstore.Object) []byte {
	t.Helper()
	reader, err := bucket.Open(t.Context(), object)
	if err != nil {
		t.Fatalf("open %s: %v", object.Name, err)
	}
	defer reader.Close()
	content, err := io.ReadAll(io.NewSectionReader(reader, 0, reader.Size()))
	if err != nil {
		t.Fatalf("read %s: %v", object.Name, err)
	}
	return content
}

// WantLayoutError fails the test unless List, ListDirectories and AcquireOwnership all return objstore.ErrLayout.
func WantLayoutError(t testing.TB, bucket objstore.Storage) {
	t.Helper()
	_, listErr := bucket.List(t.Context(), "month=")
	_, directoriesErr := bucket.ListDirectories(t.Context(), "month=")
	_, ownerErr := bucket.AcquireOwnership(t.Context(), "me")
	for _, err := range []error{listErr, directoriesErr, ownerErr} {
		if !errors.Is(err, objstore.ErrLayout) {
			t.Errorf("got error %v, want ErrLayout", err)
		}
	}
}
