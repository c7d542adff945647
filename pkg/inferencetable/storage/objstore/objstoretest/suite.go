/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package objstoretest has the test suite that every objstore.Bucket passes, and a bucket that injects failures.
package objstoretest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// These are names of blocks as the table writes them, in sorted order.
const (
	firstName  = "month=2026-12/team-a.21T120000-21T120059.01900000-0000-7000-8000-000000000001.parquet"
	secondName = "month=2026-12/team-b.21T120000-21T120059.01900000-0000-7000-8000-000000000001.parquet"
	laterName  = "month=2027-01/team-a.22T120000-22T120059.01900000-0000-7000-8000-000000000002.parquet"
	// otherName is a name that no block can have. A catalog stores such a file outside its tables.
	otherName = "other/copy.parquet"
)

var errWrite = errors.New("the writer gave up")

// Suite tests an implementation of objstore.Bucket.
type Suite struct {
	// NewBucket returns an empty bucket.
	NewBucket func(t *testing.T) objstore.Storage
	// Content returns valid file content that differs for each label. By default it returns the label itself. All labels
	// are equally long, so that a bucket cannot tell versions apart by their size.
	Content func(t *testing.T, kind table.FileKind, label string) []byte
	// CannotPurge is set if PurgeVersions is expected to return errors.ErrUnsupported.
	CannotPurge bool
}

// Run runs each test of the suite on a new bucket.
func (s Suite) Run(t *testing.T) {
	tests := []struct {
		name string
		run  func(*fixture)
	}{
		{"List", testList},
		{"ListDirectories", testListDirectories},
		{"ReadAt", testReadAt},
		{"CreateKeepsExistingObject", testCreateKeepsExistingObject},
		{"FailedWriteChangesNothing", testFailedWriteChangesNothing},
		{"Replace", testReplace},
		{"StaleVersion", testStaleVersion},
		{"Delete", testDelete},
		{"Journal", testJournal},
		{"ReaderNeverSeesNewBytes", testReaderNeverSeesNewBytes},
		{"ConcurrentWritersHaveOneWinner", testConcurrentWritersHaveOneWinner},
		{"PurgeVersionsKeepsCurrentVersion", testPurgeVersionsKeepsCurrentVersion},
		{"InvalidNames", testInvalidNames},
		{"AcquireOwnership", testAcquireOwnership},
		{"TransferOwnership", testTransferOwnership},
		{"ScoresAreApart", testScoresAreApart},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			storage := s.NewBucket(t)
			tc.run(&fixture{T: t, suite: s, storage: storage, bucket: storage, kind: table.RequestFile})
		})
	}
}

func testList(f *fixture) {
	f.wantNames("")
	for _, name := range []string{laterName, otherName, secondName, firstName} {
		f.create(name, "old")
	}
	f.wantNames("", firstName, secondName, laterName, otherName)
	f.wantNames("m", firstName, secondName, laterName)
	f.wantNames("month=", firstName, secondName, laterName)
	f.wantNames("month=2026-12/", firstName, secondName)
	f.wantNames("month=2026-12/team-b", secondName)
	f.wantNames(laterName, laterName)
	f.wantNames("other/", otherName)
	f.wantNames("month=2028")
}

func testListDirectories(f *fixture) {
	for _, name := range []string{laterName, otherName, secondName, firstName} {
		f.create(name, "old")
	}
	got, err := f.bucket.ListDirectories(f.Context(), "month=2")
	f.wantError("ListDirectories", err, nil)
	if want := []string{"month=2026-12/", "month=2027-01/"}; !slices.Equal(got, want) {
		f.Errorf("got %q, want %q", got, want)
	}
}

func testReadAt(f *fixture) {
	want := f.content("old")
	ctx, cancel := context.WithCancel(f.Context())
	reader, err := f.bucket.Open(ctx, f.create(firstName, "old"))
	cancel()
	f.wantError("Open", err, nil)
	defer reader.Close()
	if reader.Size() != int64(len(want)) {
		f.Fatalf("got size %d, want %d", reader.Size(), len(want))
	}

	tests := []struct {
		offset  int
		want    []byte
		wantErr error
	}{
		{offset: 0, want: want[:2]},
		{offset: len(want) - 1, want: want[len(want)-1:], wantErr: io.EOF},
		{offset: len(want), wantErr: io.EOF},
		{offset: len(want) + 1, wantErr: io.EOF},
	}
	for _, tc := range tests {
		got := make([]byte, 2)
		n, err := reader.ReadAt(got, int64(tc.offset))
		if !bytes.Equal(got[:n], tc.want) || !errors.Is(err, tc.wantErr) {
			f.Errorf("at offset %d: got %q, %v, want %q, %v", tc.offset, got[:n], err, tc.want, tc.wantErr)
		}
	}
	if _, err := reader.ReadAt(make([]byte, 1), -1); err == nil {
		f.Error("got no error at a negative offset")
	}
}

func testCreateKeepsExistingObject(f *fixture) {
	for _, name := range []string{firstName, otherName} {
		object := f.create(name, "old")
		f.wantError("second Create", f.bucket.Create(f.Context(), name, f.write("new")), table.ErrConflict)
		f.wantContent(object, "old")
	}
}

func testFailedWriteChangesNothing(f *fixture) {
	failingWrite := func(w io.Writer) error { return errors.Join(f.write("new")(w), errWrite) }
	f.wantError("Create", f.bucket.Create(f.Context(), firstName, failingWrite), errWrite)
	f.wantNames("")

	object := f.create(firstName, "old")
	f.wantError("Replace", f.bucket.Replace(f.Context(), object, failingWrite), errWrite)
	f.wantNames("", firstName)
	f.wantContent(object, "old")
}

func testReplace(f *fixture) {
	for _, name := range []string{firstName, otherName} {
		old := f.create(name, "old")
		err := f.bucket.Replace(f.Context(), old, func(w io.Writer) error {
			err := f.write("new")(w)
			f.wantContent(old, "old")
			return err
		})
		f.wantError("Replace", err, nil)
		f.wantContent(f.current(name), "new")
	}
}

func testStaleVersion(f *fixture) {
	stale := f.create(firstName, "old")
	f.wantError("Replace", f.bucket.Replace(f.Context(), stale, f.write("new")), nil)

	_, err := f.bucket.Open(f.Context(), stale)
	f.wantError("Open", err, table.ErrNotFound)
	f.wantError("second Replace", f.bucket.Replace(f.Context(), stale, f.write("bad")), table.ErrConflict)
	f.wantError("Delete", f.bucket.Delete(f.Context(), stale), table.ErrConflict)
	unversioned := objstore.Object{Name: firstName}
	f.wantError("Delete without a version", f.bucket.Delete(f.Context(), unversioned), table.ErrConflict)
	f.wantContent(f.current(firstName), "new")
}

func testDelete(f *fixture) {
	object := f.create(firstName, "old")
	f.create(secondName, "old")
	f.wantError("Delete", f.bucket.Delete(f.Context(), object), nil)
	f.wantError("second Delete", f.bucket.Delete(f.Context(), object), nil)

	_, err := f.bucket.Open(f.Context(), object)
	f.wantError("Open", err, table.ErrNotFound)
	f.wantError("Replace", f.bucket.Replace(f.Context(), object, f.write("bad")), table.ErrConflict)
	unversioned := objstore.Object{Name: firstName}
	f.wantError("Replace without a version", f.bucket.Replace(f.Context(), unversioned, f.write("bad")), table.ErrConflict)
	f.wantNames("", secondName)

	f.wantContent(f.create(firstName, "new"), "new")
}

func testReaderNeverSeesNewBytes(f *fixture) {
	object := f.create(firstName, "old")
	reader, err := f.bucket.Open(f.Context(), object)
	f.wantError("Open", err, nil)
	defer reader.Close()
	f.wantError("Replace", f.bucket.Replace(f.Context(), object, f.write("new")), nil)
	f.purge(firstName)

	got, err := io.ReadAll(io.NewSectionReader(reader, 0, reader.Size()))
	if err != nil {
		f.wantError("ReadAt", err, table.ErrNotFound)
	} else if !bytes.Equal(got, f.content("old")) {
		f.Errorf("got %.40q, want the old content", got)
	}
}

func testConcurrentWritersHaveOneWinner(f *fixture) {
	f.race(func(write func(io.Writer) error) error { return f.bucket.Create(f.Context(), firstName, write) })
	object := f.current(firstName)
	f.race(func(write func(io.Writer) error) error { return f.bucket.Replace(f.Context(), object, write) })
}

func testPurgeVersionsKeepsCurrentVersion(f *fixture) {
	f.purge(firstName)
	deleted := f.create(laterName, "old")
	f.wantError("Replace", f.bucket.Replace(f.Context(), f.create(firstName, "old"), f.write("new")), nil)
	f.wantError("Delete", f.bucket.Delete(f.Context(), deleted), nil)
	f.purge(firstName)
	f.purge(laterName)
	f.wantNames("", firstName)
	f.wantContent(f.current(firstName), "new")
}

func testInvalidNames(f *fixture) {
	for _, name := range []string{"", "../a.parquet", "/a.parquet", "month=2026-12/../../a.parquet", objstore.OwnerName} {
		if err := f.bucket.Create(f.Context(), name, f.write("bad")); err == nil {
			f.Errorf("Create(%q): got no error", name)
		}
		if err := f.bucket.Delete(f.Context(), objstore.Object{Name: name}); err == nil {
			f.Errorf("Delete(%q): got no error", name)
		}
	}
}

func testAcquireOwnership(f *fixture) {
	for _, candidate := range []string{"first", "second", "first"} {
		if owner, err := f.storage.AcquireOwnership(f.Context(), candidate); owner != "first" || err != nil {
			f.Errorf("candidate %s: got owner %q, %v, want the first", candidate, owner, err)
		}
	}
	f.wantNames("")
}

func testTransferOwnership(f *fixture) {
	transfer := func(from, to, want string) {
		f.Helper()
		if owner, err := f.storage.TransferOwnership(f.Context(), from, to); owner != want || err != nil {
			f.Errorf("from %s to %s: got owner %q, %v, want %q", from, to, owner, err, want)
		}
	}
	transfer("first", "second", "")
	if _, err := f.storage.AcquireOwnership(f.Context(), "first"); err != nil {
		f.Fatal(err)
	}
	transfer("other", "second", "first")
	transfer("first", "second", "second")
	transfer("first", "third", "second")
}

func testScoresAreApart(f *fixture) {
	scores := &fixture{T: f.T, suite: f.suite, bucket: f.storage.Scores(), kind: table.ScoreFile}
	exchanges := f.create(firstName, "old")
	scores.wantNames("")
	scores.wantContent(scores.create(firstName, "new"), "new")
	scores.create(secondName, "new")
	f.wantNames("month=", firstName)

	scores.wantError("Delete", scores.bucket.Delete(f.Context(), scores.current(firstName)), nil)
	scores.purge(firstName)
	scores.wantNames("", secondName)
	f.wantContent(exchanges, "old")
}

type fixture struct {
	*testing.T
	suite   Suite
	storage objstore.Storage
	bucket  objstore.Bucket
	kind    table.FileKind
	races   int
}

func (f *fixture) content(label string) []byte {
	if f.suite.Content == nil {
		return []byte(label)
	}
	return f.suite.Content(f.T, f.kind, label)
}

func (f *fixture) write(label string) func(io.Writer) error {
	return objstore.WriteBytes(f.content(label))
}

func (f *fixture) create(name, label string) objstore.Object {
	f.Helper()
	f.wantError("Create", f.bucket.Create(f.Context(), name, f.write(label)), nil)
	return f.current(name)
}

func (f *fixture) current(name string) objstore.Object {
	f.Helper()
	return MustFind(f.T, f.bucket, name)
}

func (f *fixture) purge(name string) {
	f.Helper()
	var want error
	if f.suite.CannotPurge {
		want = errors.ErrUnsupported
	}
	f.wantError("PurgeVersions", f.bucket.PurgeVersions(f.Context(), name), want)
}

// race runs two concurrent changes of one object, whose writes overlap. Exactly one of them must succeed.
func (f *fixture) race(change func(write func(io.Writer) error) error) {
	f.Helper()
	f.races++
	var labels [2]string
	var errs [2]error
	var begun, done sync.WaitGroup
	begun.Add(len(labels))
	for i := range labels {
		labels[i] = strconv.Itoa(100*f.races + i)
		write := f.write(labels[i])
		markBegun := sync.OnceFunc(begun.Done)
		done.Go(func() {
			defer markBegun()
			errs[i] = change(func(w io.Writer) error {
				markBegun()
				begun.Wait()
				return write(w)
			})
		})
	}
	done.Wait()

	winner := slices.Index(errs[:], nil)
	if winner < 0 || !errors.Is(errs[1-winner], table.ErrConflict) {
		f.Fatalf("got errors %v, want one success and one conflict", errs)
	}
	f.wantContent(f.current(firstName), labels[winner])
}

func (f *fixture) wantError(operation string, got, want error) {
	f.Helper()
	if !errors.Is(got, want) {
		f.Fatalf("%s: got error %v, want %v", operation, got, want)
	}
}

func (f *fixture) wantNames(prefix string, want ...string) {
	f.Helper()
	objects, err := f.bucket.List(f.Context(), prefix)
	f.wantError(fmt.Sprintf("List(%q)", prefix), err, nil)
	var got []string
	for _, object := range objects {
		got = append(got, object.Name)
	}
	if !slices.Equal(got, want) {
		f.Errorf("List(%q): got %q, want %q", prefix, got, want)
	}
}

func (f *fixture) wantContent(object objstore.Object, label string) {
	f.Helper()
	if got := MustRead(f.T, f.bucket, object); !bytes.Equal(got, f.content(label)) {
		f.Errorf("%s: got %.40q, want the content %q", object.Name, got, label)
	}
}
