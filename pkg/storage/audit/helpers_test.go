/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package audit_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/storage/audit"
	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const compactedName = "day=any/team_a.00000000000000000000000000000000.parquet"

var firstDay = time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fixture is a real table, whose bucket is the directory dir.
type fixture struct {
	*db.DB
	t       *testing.T
	dir     string
	bucket  objstore.Bucket
	now     time.Time
	numRows int
}

func newFixture(t *testing.T, configure ...func(*db.Options)) *fixture {
	f := &fixture{t: t, dir: t.TempDir(), now: firstDay}
	f.bucket = objstore.NewDirectory(f.dir, fsync.None{})
	options := db.Options{Dir: t.TempDir(), Bucket: f.bucket, Syncer: fsync.None{}, Now: func() time.Time { return f.now }}
	for _, apply := range configure {
		apply(&options)
	}
	var err error
	f.DB, err = db.Open(options)
	check(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

// newThreeDays returns a table with a file and a seal for each of three days. Each has a row of ada, bob and eve.
func newThreeDays(t *testing.T, configure ...func(*db.Options)) *fixture {
	f := newFixture(t, configure...)
	for day := range 3 {
		f.now = firstDay.AddDate(0, 0, day)
		check(t, f.flush("ada", "bob", "eve"))
	}
	return f
}

func (f *fixture) flush(users ...string) error {
	return f.flushAt(f.now, users...)
}

func (f *fixture) flushAt(at time.Time, users ...string) error {
	for _, user := range users {
		f.numRows++
		id := fmt.Sprint(f.dir, f.numRows)
		for _, kind := range []table.EventKind{table.KindRequest, table.KindResponse} {
			x := table.Exchange{
				Time: table.NewTimestamp(at), CorrelationID: id, Namespace: "team-a", UserID: user, Output: "refused",
			}
			event := &table.Event{Kind: kind, ID: table.NewDigest(id, string(kind)), Time: f.now, ReceivedAt: f.now, Exchange: x}
			check(f.t, f.Append(f.t.Context(), event))
		}
	}
	return f.Flush(f.t.Context())
}

func (f *fixture) erase(user string) error {
	filter := table.Filter{Where: map[string]string{"user_id": user}}
	_, err := f.Erase(f.t.Context(), table.EraseRequest{Filter: filter, Reason: "ticket 7"})
	return err
}

func (f *fixture) options() audit.Options {
	return audit.Options{Buckets: []objstore.Bucket{f.bucket}, Keys: []*seal.PublicKey{f.PublicKey()}}
}

// names returns the names of the objects with a prefix, in order.
func (f *fixture) names(prefix string) []string {
	objects, err := f.bucket.List(f.t.Context(), prefix)
	check(f.t, err)
	var names []string
	for _, object := range objects {
		names = append(names, object.Name)
	}
	return names
}

func (f *fixture) file(i int) string { return f.names(block.DayPrefix)[i] }

func (f *fixture) seal(i int) string { return f.names(seal.Prefix)[i] }

func (f *fixture) path(name string) string { return filepath.Join(f.dir, name) }

func (f *fixture) open(name string) *block.Block {
	objects, err := f.bucket.List(f.t.Context(), name)
	check(f.t, err)
	opened, err := block.Open(f.t.Context(), f.bucket, objects[0])
	check(f.t, err)
	return opened
}

func (f *fixture) read(name string) table.Rows {
	opened := f.open(name)
	defer opened.Close()
	rows, err := opened.Read(f.t.Context(), table.AllRows(opened), table.AllColumns)
	check(f.t, err)
	return rows
}

func (f *fixture) write(name string, rows table.Rows) {
	var content bytes.Buffer
	writer := block.NewWriter(&content)
	for _, x := range rows {
		check(f.t, writer.Append(x))
	}
	check(f.t, writer.Close())
	f.writeBytes(name, content.Bytes())
}

func (f *fixture) writeBytes(name string, content []byte) {
	check(f.t, os.MkdirAll(filepath.Dir(f.path(name)), 0o700))
	check(f.t, os.WriteFile(f.path("tmp"), content, 0o600))
	check(f.t, os.Rename(f.path("tmp"), f.path(name)))
}

func (f *fixture) remove(name string) {
	check(f.t, os.RemoveAll(f.path(name)))
}

// edit rewrites the second file.
func (f *fixture) edit(change func(table.Rows) table.Rows) {
	f.write(f.file(1), change(f.read(f.file(1))))
}

// merge flushes another row to each day, and lets the table merge each day's files.
func (f *fixture) merge() {
	for day := range 3 {
		f.now = firstDay.AddDate(0, 0, day)
		check(f.t, f.flush("dan"))
	}
	f.now = firstDay.AddDate(0, 0, 3)
	check(f.t, f.Compact(f.t.Context()))
	if names := f.names(block.DayPrefix); len(names) != 3 || !strings.Contains(names[1], ".m0002.") {
		f.t.Fatalf("got %q, want three merged files", names)
	}
}

// dropFirstRowOfMerged rewrites the second file, which goes on naming its inputs.
func (f *fixture) dropFirstRowOfMerged() {
	opened := f.open(f.file(1))
	defer opened.Close()
	var content bytes.Buffer
	check(f.t, block.Write(f.t.Context(), &content, opened, table.AllRows(opened)[1:]))
	f.writeBytes(f.file(1), content.Bytes())
}

// keep returns a function that brings back the second file as it is now.
func (f *fixture) keep() (restore func()) {
	name := f.file(1)
	content, err := os.ReadFile(f.path(name))
	check(f.t, err)
	return func() { f.writeBytes(name, content) }
}

// compact merges all files as another engine does.
func (f *fixture) compact() {
	var rows table.Rows
	for _, name := range f.names(block.DayPrefix) {
		rows = append(f.read(name), rows...)
		f.remove(name)
	}
	f.write(compactedName, rows)
}

// assertResult checks the counts, and that each discrepancy contains the text at its position.
func assertResult(t *testing.T, got *table.Verification, wantCounts string, wantTexts ...string) {
	t.Helper()
	isMatch := got.RowCounts.String() == wantCounts && len(got.Discrepancies) == len(wantTexts)
	for i := 0; isMatch && i < len(wantTexts); i++ {
		isMatch = strings.Contains(got.Discrepancies[i].File+": "+got.Discrepancies[i].Problem, wantTexts[i])
	}
	if !isMatch || (got.Verdict == table.VerdictFailed) != (len(wantTexts) > 0) {
		t.Errorf("got %s: %s, %q\nwant %s, %q", got.Verdict, got.RowCounts, got.Discrepancies, wantCounts, wantTexts)
	}
}

// assertRewritten expects one rewritten file whose name contains want, or none if that is empty.
func assertRewritten(t *testing.T, got *table.Verification, want string) {
	t.Helper()
	isMatch := got.Verdict == table.VerdictIntact && len(got.Rewritten) == 0
	if want != "" {
		isMatch = got.Verdict == table.VerdictRewritten && len(got.Rewritten) == 1 && strings.Contains(got.Rewritten[0], want)
	}
	if !isMatch {
		t.Errorf("got %s with the rewritten files %q, want %q", got.Verdict, got.Rewritten, want)
	}
}

func verify(t *testing.T, options audit.Options) *table.Verification {
	t.Helper()
	result, err := audit.New(options).Verify(t.Context())
	check(t, err)
	return result
}
