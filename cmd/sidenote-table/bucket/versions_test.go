/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package bucket_test

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/bucket"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// startVersions returns a server of S3 whose bucket keeps versions, and what counts them. The server has versions, and
// the test adds the lock.
func startVersions(t *testing.T) (s *s3, expect func(when string, versions int)) {
	s = startS3(t)
	if err := s.SetVersioningConfiguration("exchanges", gofakes3.VersioningConfiguration{Status: gofakes3.VersioningEnabled}); err != nil {
		t.Fatal(err)
	}
	return s, func(when string, want int) {
		t.Helper()
		list, err := s.ListBucketVersions("exchanges", nil, nil)
		if err != nil || len(list.Versions) != want {
			t.Errorf("%s: the bucket has %d versions, want %d, %v", when, len(list.Versions), want, err)
		}
	}
}

// TestDeleteEarlier: what was written before is gone, unless the bucket locks it.
func TestDeleteEarlier(t *testing.T) {
	s, expect := startVersions(t)
	files, err := bucket.Open(t.Context(), s.url+"&prefix=sidenote/")
	if err != nil {
		t.Fatal(err)
	}
	const name = "day=2026-12-21/a.b.c.parquet"
	write := func(name, text string) {
		if err := files.Write(t.Context(), table.File{Name: name}, func(w io.Writer) error { _, err := io.WriteString(w, text); return err }); err != nil {
			t.Fatal(err)
		}
	}
	write("day=2026-12-21/another.b.c.parquet", "another")
	write("day=2026-12-21/another.b.c.parquet", "another")
	for _, text := range []string{"first", "second", "third"} {
		write(name, text)
	}
	expect("at first", 5)

	s.lock.Store(true)
	if err := files.DeleteEarlier(t.Context(), name); err == nil || !strings.Contains(err.Error(), name+": cannot delete 2 noncurrent versions: AccessDenied") ||
		!strings.HasSuffix(err.Error(), "locked until 2027-01-20 12:00:00 UTC") {
		t.Errorf("of a locked bucket: %v", err)
	}
	expect("locked", 5)
	s.lock.Store(false)
	if err := files.DeleteEarlier(t.Context(), name); err != nil {
		t.Error(err)
	}
	expect("written again", 3)

	if err := files.Delete(t.Context(), table.File{Name: name}); err != nil {
		t.Error(err)
	}
	s.lock.Store(true)
	if err := files.DeleteEarlier(t.Context(), name); err == nil {
		t.Error("the lock isn't told")
	}
	if found, err := files.List(t.Context(), "day="); err != nil || len(found) != 1 {
		t.Errorf("a deleted file is there again: %v, %v", found, err)
	}
	s.lock.Store(false)
	if err := errors.Join(files.DeleteEarlier(t.Context(), name), files.Delete(t.Context(), table.File{Name: name})); err != nil {
		t.Error(err)
	}
	expect("deleted", 2)
}

// TestLockedBucket: what is locked when exchanges are erased or a day has ended is deleted once the lock has.
func TestLockedBucket(t *testing.T) {
	s, expect := startVersions(t)
	files, err := bucket.Open(t.Context(), s.url)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	opened, err := table.Open(table.Options{
		Dir: t.TempDir(), Files: files, FileBytes: table.DefaultFileBytes, RetentionDays: 3, Now: func() time.Time { return now }, Logger: zap.NewNop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	nextDay := func(locked bool) {
		s.lock.Store(locked)
		now = now.AddDate(0, 0, 1)
		for range 61 { // The clock has to say so for an hour.
			if err := opened.Write(t.Context(), true); err != nil {
				t.Fatal(err)
			}
		}
	}
	for n := range int64(4) {
		e := event([]string{"request", "response"}[n%2], n/2, n+1) // Two exchanges of the day before yesterday.
		if err := opened.Add(&e); err != nil {
			t.Fatal(err)
		}
	}
	if err := opened.Write(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	const owner = 1 // An object says whose the files are.
	expect("at first", owner+1)
	s.lock.Store(true)
	erased, err := opened.Erase(t.Context(), table.Filter{Where: map[string]string{"id": "00000000-0000-4000-8000-000000000001"}})
	if err != nil || erased.Exchanges != 1 || len(erased.Remains) != 1 || !strings.Contains(erased.Remains[0], "locked until 2027-01-20") {
		t.Errorf("erased %+v, %v", erased, err)
	}
	expect("erased", owner+2)
	nextDay(false)
	expect("the lock has ended", owner+1)
	nextDay(true)
	expect("the day is old, and locked", owner+2)
	nextDay(false)
	expect("the day is old", owner+0)
}

// lockedUntil answers as S3 does for a version that is locked, and reports whether it did.
func lockedUntil(w http.ResponseWriter, r *http.Request) bool {
	if !r.URL.Query().Has("versionId") {
		return false
	}
	if r.Method == http.MethodHead {
		w.Header().Set("X-Amz-Object-Lock-Mode", "COMPLIANCE")
		w.Header().Set("X-Amz-Object-Lock-Retain-Until-Date", "2027-01-20T12:00:00Z")
		return true
	}
	w.WriteHeader(http.StatusForbidden)
	_, _ = io.WriteString(w, "<Error><Code>AccessDenied</Code><Message>Access Denied because object protected by object lock.</Message></Error>")
	return true
}
