/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudbucket_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	_ "gocloud.dev/blob/memblob" // mem://
	_ "gocloud.dev/blob/s3blob"  // s3://

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/s3test"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

const name = "month=2026-12/a.parquet"

func TestS3(t *testing.T) {
	objstoretest.Suite{NewBucket: func(t *testing.T) objstore.Storage {
		server := s3test.Start(t)
		server.EnableVersioning()
		return openBucket(t, server.URL()+"&prefix=sidenote/")
	}}.Run(t)
}

// The driver for mem:// stands for a store whose old copies cannot be listed.
func TestOtherClouds(t *testing.T) {
	objstoretest.Suite{
		NewBucket:   func(t *testing.T) objstore.Storage { return openBucket(t, "mem://?prefix=sidenote/") },
		CannotPurge: true,
	}.Run(t)
}

func TestURLNamesTheDirectory(t *testing.T) {
	for _, test := range []struct{ path, parameter, want string }{
		{path: "/"},
		{path: "/ml/sidenote/", want: "ml/sidenote/"},
		{path: "/ml/sidenote", want: "ml/sidenote/"},
		{parameter: "&prefix=team-a", want: "team-a/"},
		{path: "/ml", parameter: "&prefix=team-a/", want: "ml/team-a/"},
	} {
		server := s3test.Start(t)
		bucket := openBucket(t, strings.Replace(server.URL(), "?", test.path+"?", 1)+test.parameter)
		create(t, bucket, name, []byte("exchanges"))
		create(t, bucket.Scores(), name, []byte("scores"))
		must(t, bucket.Journal().Put(t.Context(), "entry", []byte("{}")))
		_, err := bucket.AcquireOwnership(t.Context(), "me")
		must(t, err)

		var want []string
		for _, key := range []string{"_journal/entry", "requests/" + name, "scores/" + name, "sidenote-owner"} {
			want = append(want, test.want+key)
		}
		if got := slices.Sorted(maps.Keys(server.Objects(""))); !slices.Equal(got, want) {
			t.Errorf("%+v: got the keys %q, want %q", test, got, want)
		}
		if got := bucket.Path(objstore.Object{Name: name}); got != want[1] {
			t.Errorf("%+v: got the path %q, want %q", test, got, want[1])
		}
	}
}

func TestMisplacedMonthsAreRefused(t *testing.T) {
	server := s3test.Start(t)
	create(t, openBucket(t, server.URL()), name, []byte("exchanges"))
	objstoretest.WantLayoutError(t, openBucket(t, server.URL()+"&prefix=requests"))
}

func TestListHasAllPages(t *testing.T) {
	const count = 1001
	bucket := openBucket(t, "mem://")
	for n := range count {
		must(t, bucket.Create(t.Context(), fmt.Sprintf("month=2026-12/%d.parquet", n), objstore.WriteBytes(nil)))
	}
	if objects, err := bucket.List(t.Context(), "month="); len(objects) != count || err != nil {
		t.Errorf("got %d objects, %v, want %d", len(objects), err, count)
	}
}

func TestReadsAreChunkedAndCached(t *testing.T) {
	server := s3test.Start(t)
	budget := membudget.New(1<<30, nil)
	tails := budget.NewCache(0.5)
	bucket := objstore.Chunked{Bucket: openBucket(t, server.URL()), Chunks: budget.NewCache(0.5), ReadsAll: true}
	content := randomBytes(5 << 19)
	object := create(t, bucket, name, content)

	for _, step := range []struct {
		tails        *membudget.Cache
		wantRequests int64
	}{{nil, 3}, {tails, 3}, {tails, 0}, {nil, 3}} {
		bucket.Tails = step.tails
		before := server.Requests.Load()
		if !bytes.Equal(objstoretest.MustRead(t, bucket, object), content) {
			t.Error("got other content than was written")
		}
		if got := server.Requests.Load() - before; got != step.wantRequests {
			t.Errorf("%+v: got %d requests", step, got)
		}
	}
	if got := bucket.Chunks.SizeBytes(); got > 2<<20 {
		t.Errorf("got %d cached bytes, want only the shared chunks, without the tail", got)
	}
}

func TestDownloadChecksTheVersion(t *testing.T) {
	for _, url := range []string{s3test.Start(t).URL(), "mem://"} {
		bucket := openBucket(t, url)
		object := create(t, bucket, name, []byte("old"))
		content := make([]byte, 2)
		if err := bucket.(objstore.Remote).Download(t.Context(), object, 1, content); string(content) != "ld" || err != nil {
			t.Errorf("%s: got %q, %v, want ld", url, content, err)
		}
		must(t, bucket.Replace(t.Context(), object, objstore.WriteBytes([]byte("new"))))
		if err := bucket.(objstore.Remote).Download(t.Context(), object, 1, content); !errors.Is(err, table.ErrNotFound) {
			t.Errorf("%s: got error %v for a replaced version, want ErrNotFound", url, err)
		}
	}
}

func TestReplaceLosesRaceWithAnotherServer(t *testing.T) {
	server := s3test.Start(t)
	first, second := openBucket(t, server.URL()), openBucket(t, server.URL())
	object := create(t, first, name, []byte("old"))
	// The first request checks the version, and the second is the upload.
	upload := server.Requests.Load() + 2
	server.OnRequest.Store(new(func() {
		if server.Requests.Load() == upload {
			if err := second.Replace(t.Context(), object, objstore.WriteBytes([]byte("second"))); err != nil {
				t.Error(err)
			}
		}
	}))
	err := first.Replace(t.Context(), object, objstore.WriteBytes([]byte("first")))
	content := server.Objects(name)["requests/"+name]
	if !errors.Is(err, table.ErrConflict) || string(content) != "second" {
		t.Errorf("got error %v and the content %q, want ErrConflict and the second server's", err, content)
	}
}

func TestReadBeyondShorterReplacement(t *testing.T) {
	bucket := openBucket(t, s3test.Start(t).URL())
	object := create(t, bucket, name, make([]byte, 2<<20))
	reader, err := bucket.Open(t.Context(), object)
	must(t, err)
	defer reader.Close()
	must(t, bucket.Replace(t.Context(), object, objstore.WriteBytes([]byte("short"))))
	if _, err := reader.ReadAt(make([]byte, 1), reader.Size()-1); !errors.Is(err, table.ErrNotFound) {
		t.Errorf("got error %v, want ErrNotFound", err)
	}
}

// An outage must never read as a missing object or a conflict, which callers act on.
func TestOutageIsUnavailable(t *testing.T) {
	server := s3test.Start(t)
	bucket := openBucket(t, server.URL())
	object := create(t, bucket, name, make([]byte, 2<<20))
	reader, err := bucket.Open(t.Context(), object)
	must(t, err)
	defer reader.Close()

	write := objstore.WriteBytes([]byte("new"))
	errs := map[string]error{"upload": bucket.Create(t.Context(), "month=2026-12/b.parquet", func(w io.Writer) error {
		server.Down.Store(true)
		return write(w)
	})}
	_, errs["List"] = bucket.List(t.Context(), "")
	_, errs["Open"] = bucket.Open(t.Context(), object)
	_, errs["ReadAt"] = reader.ReadAt(make([]byte, 1), 0)
	_, errs["AcquireOwnership"] = bucket.AcquireOwnership(t.Context(), "me")
	errs["Create"] = bucket.Create(t.Context(), name, write)
	errs["Replace"] = bucket.Replace(t.Context(), object, write)
	errs["Delete"] = bucket.Delete(t.Context(), object)
	if err := bucket.PurgeVersions(t.Context(), name); err == nil || errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("PurgeVersions: got error %v, want one after which the caller tries again", err)
	}
	for method, err := range errs {
		if !errors.Is(err, table.ErrUnavailable) || errors.Is(err, table.ErrNotFound) || errors.Is(err, table.ErrConflict) {
			t.Errorf("%s: got error %v, want only ErrUnavailable", method, err)
		}
	}
}

func TestPurgeVersions(t *testing.T) {
	const otherName = name + ".copy.parquet"
	server := s3test.Start(t)
	server.EnableVersioning()
	bucket := openBucket(t, server.URL()+"&prefix=sidenote/")
	replace := func(object objstore.Object, content string) objstore.Object {
		must(t, bucket.Replace(t.Context(), object, objstore.WriteBytes([]byte(content))))
		return objstoretest.MustFind(t, bucket, object.Name)
	}
	object := replace(replace(create(t, bucket, name, []byte("first")), "second"), "third")
	replace(create(t, bucket, otherName, []byte("first")), "second")

	const refused = "sidenote/requests/" + name + ": cannot delete %d noncurrent versions: AccessDenied: " +
		"Access Denied because object protected by object lock., locked until %s"
	steps := []struct {
		name                      string
		locked, legalHold, delete bool
		wantErr                   string
		// wantVersions includes delete markers, but not the two versions of the other name.
		wantVersions, wantListed int
	}{
		{name: "locked", locked: true, wantErr: fmt.Sprintf(refused, 2, s3test.RetainUntil), wantVersions: 3, wantListed: 2},
		{
			name: "legal hold", locked: true, legalHold: true,
			wantErr: fmt.Sprintf(refused, 2, "the legal hold is removed"), wantVersions: 3, wantListed: 2,
		},
		{name: "replaced", wantVersions: 1, wantListed: 2},
		{
			name: "deleted and locked", delete: true, locked: true,
			wantErr: fmt.Sprintf(refused, 1, s3test.RetainUntil), wantVersions: 2, wantListed: 1,
		},
		{name: "deleted again", delete: true, wantListed: 1},
	}
	for _, step := range steps {
		if step.delete {
			must(t, bucket.Delete(t.Context(), object))
		}
		server.Locked.Store(step.locked)
		server.LegalHold.Store(step.legalHold)
		gotErr := ""
		if err := bucket.PurgeVersions(t.Context(), name); err != nil {
			gotErr = err.Error()
		}
		if gotErr != step.wantErr {
			t.Errorf("%s: got error %q, want %q", step.name, gotErr, step.wantErr)
		}
		if got := server.CountVersions(name) - 2; got != step.wantVersions {
			t.Errorf("%s: got %d versions, want %d", step.name, got, step.wantVersions)
		}
		if objects, err := bucket.List(t.Context(), "month="); len(objects) != step.wantListed || err != nil {
			t.Errorf("%s: got %v, %v, want %d objects", step.name, objects, err, step.wantListed)
		}
	}
}

func TestInvalidURLIsNotQuoted(t *testing.T) {
	_, err := cloudbucket.Open(t.Context(), "s3://user:secret@bucket:port")
	if err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("got error %v, want one without the password", err)
	}
}

func openBucket(t testing.TB, url string) objstore.Storage {
	t.Helper()
	bucket, err := cloudbucket.Open(t.Context(), url)
	must(t, err)
	return bucket
}

func create(t *testing.T, bucket objstore.Bucket, name string, content []byte) objstore.Object {
	t.Helper()
	must(t, bucket.Create(t.Context(), name, objstore.WriteBytes(content)))
	return objstoretest.MustFind(t, bucket, name)
}

// randomBytes cannot be compressed.
func randomBytes(length int) []byte {
	content := make([]byte, length)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	return content
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
