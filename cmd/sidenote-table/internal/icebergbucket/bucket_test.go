/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/icebergbucket"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

var errTimeout = errors.New("the request timed out")

func TestBucket(t *testing.T) {
	objstoretest.Suite{
		NewBucket: func(t *testing.T) objstore.Storage { return newWarehouse(t).newBucket() },
		Content:   func(t *testing.T, kind table.FileKind, label string) []byte { return fileContent(t, kind, label) },
	}.Run(t)
}

func TestOpenPassesPropertiesAndToken(t *testing.T) {
	t.Setenv("ICEBERG_TOKEN", "my-token")
	requests := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests <- r.URL.Path + " " + r.URL.Query().Get("warehouse") + " " + r.Header.Get("Authorization")
		_, _ = io.WriteString(w, "{}")
	}))
	defer server.Close()

	fallback := objstore.NewDirectory(t.TempDir(), fsync.None{})
	bucket, err := icebergbucket.Open(t.Context(), server.URL+"/api?warehouse=company&namespace=prod", fallback, nil)
	must(t, err)
	wantListed(t, bucket, 0)
	close(requests)
	wantRequests := []string{"/api/v1/config company Bearer my-token", "/api/v1/namespaces/prod/tables  Bearer my-token"}
	for _, want := range wantRequests {
		if got := <-requests; got != want {
			t.Errorf("got request %q, want %q", got, want)
		}
	}
}

func TestCreateAfterFailedCommit(t *testing.T) {
	var w *warehouse
	var lateCommit func() error
	tests := []struct {
		name string
		// first replaces the commit of the first attempt, and second, if set, the commit of the retry.
		first, second    func(commit func() error) error
		wantErr          error
		wantRetryErr     error
		wantUploadsAfter int
	}{
		{
			name:    "the request was lost",
			first:   func(func() error) error { return errTimeout },
			wantErr: table.ErrUnavailable, wantUploadsAfter: 2,
		},
		{
			name:         "the response was lost",
			first:        func(commit func() error) error { return errors.Join(commit(), errTimeout) },
			wantRetryErr: table.ErrConflict, wantUploadsAfter: 1,
		},
		{
			name: "the response was lost, and the catalog stays down",
			first: func(commit func() error) error {
				w.afterLoad = func() error { return errTimeout }
				return errors.Join(commit(), errTimeout)
			},
			wantErr: table.ErrUnavailable, wantRetryErr: table.ErrConflict, wantUploadsAfter: 1,
		},
		{
			name:         "a proxy repeated the request",
			first:        func(commit func() error) error { return errors.Join(commit(), icebergtable.ErrCommitFailed) },
			wantRetryErr: table.ErrConflict, wantUploadsAfter: 1,
		},
		{
			name: "the request arrives during the retry",
			first: func(commit func() error) error {
				lateCommit = commit
				return errTimeout
			},
			second:  func(commit func() error) error { return errors.Join(lateCommit(), commit()) },
			wantErr: table.ErrUnavailable, wantRetryErr: table.ErrConflict, wantUploadsAfter: 1,
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			w = newWarehouse(t)
			bucket := w.newBucket()
			create(t, bucket, 1, "one")
			// This would make iceberg-go replay the retry on top of the late request.
			w.setProperty(icebergtable.CommitNumRetriesKey, "3")

			w.aroundCommit = tc.first
			wantError(t, bucket.Create(t.Context(), blockName(2), writeBlock(t, "two")), tc.wantErr)
			w.aroundCommit = tc.second
			wantError(t, bucket.Create(t.Context(), blockName(2), writeBlock(t, "two")), tc.wantRetryErr)

			wantListed(t, bucket, 2)
			w.wantRequests("risk", "one two")
			w.wantDataFiles("risk", 1+tc.wantUploadsAfter)
		})
	}
}

func TestCommitAfterAnotherServer(t *testing.T) {
	w := newWarehouse(t)
	first, second := w.newBucket(), w.newBucket()
	object := create(t, first, 1, "one", "two", "three")
	before := func(change func() error) {
		w.aroundCommit = func(commit func() error) error { return errors.Join(change(), commit()) }
	}

	before(func() error { return second.Create(t.Context(), blockName(2), writeBlock(t, "four")) })
	must(t, first.Replace(t.Context(), object, writeBlock(t, "two", "three")))
	w.wantRequests("risk", "four three two")

	// Committing this would bring back what the other server has erased.
	object = objstoretest.MustFind(t, first, blockName(1))
	before(func() error { return second.Replace(t.Context(), object, writeBlock(t, "three")) })
	wantError(t, first.Replace(t.Context(), object, writeBlock(t, "two")), table.ErrConflict)
	w.wantRequests("risk", "four three")

	must(t, first.PurgeVersions(t.Context(), blockName(1)))
	w.wantDataFiles("risk", 2)
}

func TestListShowsCommitsOfOtherServers(t *testing.T) {
	w := newWarehouse(t)
	reader, writer := w.newBucket(), w.newBucket()
	wantListed(t, reader, 0)

	create(t, writer, 1, "one")
	wantListed(t, reader, 0)
	w.advance(time.Minute)
	wantListed(t, reader, 1)

	create(t, writer, 2, "two")
	reader.Reload(t.Context(), "sales")
	wantListed(t, reader, 1)
	reader.Reload(t.Context(), "risk")
	wantListed(t, reader, 2)

	must(t, w.DropTable(t.Context(), riskTable))
	w.advance(time.Minute)
	wantListed(t, reader, 0)
}

func TestListRefreshesAfterNotFound(t *testing.T) {
	for _, isOpen := range []bool{false, true} {
		w := newWarehouse(t)
		reader, writer := w.newBucket(), w.newBucket()
		create(t, writer, 1, "one", "two")
		stale := objstoretest.MustFind(t, reader, blockName(1))
		var content objstore.Reader
		var err error
		if isOpen {
			content, err = reader.Open(t.Context(), stale)
			must(t, err)
		}

		must(t, writer.Replace(t.Context(), stale, writeBlock(t, "two")))
		must(t, writer.PurgeVersions(t.Context(), stale.Name))
		if isOpen {
			_, err = content.ReadAt(make([]byte, 1), 0)
		} else {
			_, err = reader.Open(t.Context(), stale)
		}
		wantError(t, err, table.ErrNotFound)
		if objstoretest.MustFind(t, reader, stale.Name) == stale {
			t.Errorf("open %t: List still has the purged version", isOpen)
		}
	}
}

// The rows of a flushed block are no longer in the head, so a list without it would lose them for a minute.
func TestSlowRefreshDoesNotHideCommit(t *testing.T) {
	w := newWarehouse(t)
	bucket := w.newBucket()
	create(t, bucket, 1, "one")
	w.advance(time.Minute)
	write := writeBlock(t, "two")
	w.afterLoad = func() error { return bucket.Create(t.Context(), blockName(2), write) }
	wantListed(t, bucket, 2)
}

func TestFailedRefreshIsRemembered(t *testing.T) {
	w := newWarehouse(t)
	bucket := w.newBucket()
	w.listErr = errTimeout
	for range 2 {
		_, err := bucket.List(t.Context(), "month=")
		wantError(t, err, table.ErrUnavailable)
	}
	if lists := w.lists.Load(); lists != 1 {
		t.Errorf("got %d requests, want 1", lists)
	}

	w.listErr = nil
	w.advance(5 * time.Second)
	wantListed(t, bucket, 0)
}

func TestReaderOutlivesCredentials(t *testing.T) {
	w := newWarehouse(t)
	w.accessKey = "expiring"
	bucket := w.newBucket()
	content, err := bucket.Open(t.Context(), create(t, bucket, 1, "one"))
	must(t, err)
	defer content.Close()

	w.accessKey = "renewed"
	w.advance(10 * time.Minute)
	wantListed(t, bucket, 1)
	w.s3.AccessKey.Store(&w.accessKey)
	_, err = content.ReadAt(make([]byte, 1), 0)
	must(t, err)
}

func TestUnmanagedTableIsLeftAlone(t *testing.T) {
	w := newWarehouse(t)
	must(t, w.CreateNamespace(t.Context(), namespace, nil))
	schema := iceberg.NewSchema(0, iceberg.NestedField{ID: 1, Name: "a", Type: iceberg.PrimitiveTypes.String})
	_, err := w.CreateTable(t.Context(), riskTable, schema, catalog.WithLocation("file://"+t.TempDir()))
	must(t, err)

	bucket := w.newBucket()
	wantListed(t, bucket, 0)
	wantMessage(t, bucket.Create(t.Context(), blockName(1), writeBlock(t, "one")), "not managed by Sidenote")
}

func TestBlocksFromBeforeTheCatalog(t *testing.T) {
	w := newWarehouse(t)
	fallback := objstore.NewDirectory(t.TempDir(), fsync.None{})
	object := create(t, fallback, 1, "one", "two")
	bucket := w.newBucketWithFallback(fallback)
	create(t, bucket, 2, "three")
	wantListed(t, bucket, 2)

	wantError(t, bucket.Create(t.Context(), object.Name, writeBlock(t, "one", "two")), table.ErrConflict)
	must(t, bucket.Replace(t.Context(), object, writeBlock(t, "two")))
	object = objstoretest.MustFind(t, bucket, object.Name)
	if !slices.Equal(objstoretest.MustRead(t, bucket, object), blockContent(t, "two")) {
		t.Error("got the content from before the replacement")
	}
	must(t, bucket.Delete(t.Context(), object))
	wantListed(t, fallback, 0)
	w.wantRequests("risk", "three")
}
