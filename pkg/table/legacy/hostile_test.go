/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/parquet-go/parquet-go"
	bolt "go.etcd.io/bbolt"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// found returns how many exchanges a table finds, and what it can't read.
func found(t *testing.T, to *table.Table, f table.Filter) (exchanges int, unreadable []string) {
	t.Helper()
	for _, err := range to.Find(t.Context(), f) {
		if u, is := errors.AsType[*table.Unreadable](err); is {
			unreadable = append(unreadable, u.Name)
		} else if err != nil {
			t.Fatal(err)
		} else {
			exchanges++
		}
	}
	return exchanges, unreadable
}

// TestWhateverArrivesCanBeRead, from the store and from the files, also after a restart. Others are there beside it.
func TestWhateverArrivesCanBeRead(t *testing.T) {
	const bad = "caf\xe9"
	structured := func(change func(*cloudevents.Event)) *cloudevents.Event {
		e := event("request", 1, noon, "{}")
		change(e)
		return e
	}
	for name, e := range map[string]*cloudevents.Event{
		"a content type":    structured(func(e *cloudevents.Event) { _ = e.SetData("text/plain; title="+bad, []byte("hello")) }),
		"an attribute":      event("request", 1, noon, "{}", "team", bad),
		"a service":         event("request", 1, noon, "{}", "inferenceservicename", bad),
		"a correlation id":  event("request", 1, noon, "{}", "correlationid", bad),
		"a path":            structured(func(e *cloudevents.Event) { e.SetSubject("/" + bad) }),
		"a long path":       structured(func(e *cloudevents.Event) { e.SetSubject("/" + strings.Repeat("ü", 1<<20)) }),
		"a long attribute":  event("request", 1, noon, "{}", "team", strings.Repeat("x", 1<<20)),
		"many attributes":   structured(func(e *cloudevents.Event) { manyAttributes(e, 140_000) }),
		"the year 9999":     event("request", 1, time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), "{}"),
		"the year 1":        event("request", 1, time.Date(1, 1, 1, 0, 0, 0, 1, time.UTC), "{}"),
		"an endless answer": event("response", 1, noon, "{}", "durationms", "9223372036854775807"),
		"a high number":     event("request", 1, noon, "{}", "agentsequence", "9223372036854775807"),
	} {
		t.Run(name, func(t *testing.T) {
			to, clock := open(t, func(o *table.Options) { o.NoSync = true })
			add(t, to, e, event("request", 2, noon, "{}"), event("response", 2, noon, "{}"))
			expect := func(where string) {
				if exchanges, unreadable := found(t, to, table.Filter{From: noon.Add(-time.Hour), To: noon.Add(time.Hour)}); exchanges != 2 || len(unreadable) > 0 {
					t.Errorf("%s, %d exchanges are found and %v can't be read", where, exchanges, unreadable)
				}
			}
			expect("while it waits")
			write(t, to)
			expect("in the store")
			clock.Time = clock.AddDate(0, 0, 2)
			write(t, to)
			expect("in a file")
			dir := to.Dir
			to, _ = open(t, func(o *table.Options) { o.Files = table.Directory(dir) })
			expect("after a restart")
		})
	}
}

func manyAttributes(e *cloudevents.Event, n int) {
	for i := range n {
		e.SetExtension(fmt.Sprint("a", i), "")
	}
}

// TestFilesOfOthers are left out and named. Everything else is found, and erased.
func TestFilesOfOthers(t *testing.T) {
	const name = "day=2026-12-21/models.fraud.%s.parquet"
	var whole bytes.Buffer
	type another struct {
		Service string `parquet:"service"`
	}
	if err := parquet.Write(&whole, []another{{"fraud"}}); err != nil {
		t.Fatal(err)
	}
	var mistyped bytes.Buffer
	type text struct {
		Time string `parquet:"time"`
	}
	if err := parquet.Write(&mistyped, []text{{"noon"}}); err != nil {
		t.Fatal(err)
	}
	// Each group could be a table's, but no table has so many rows in so few bytes.
	var dense bytes.Buffer
	type instant struct {
		Time int64 `parquet:"time,delta,zstd"`
	}
	if err := parquet.Write(&dense, make([]instant, 50_000), parquet.MaxRowsPerRowGroup(5000)); err != nil {
		t.Fatal(err)
	}
	for kind, content := range map[string][]byte{
		"dense": dense.Bytes(), "another's": whole.Bytes(), "mistyped": mistyped.Bytes(), "truncated": whole.Bytes()[:whole.Len()/2], "empty": nil, "text": []byte("PAR1 and no more PAR1"),
	} {
		t.Run(kind, func(t *testing.T) {
			to, clock := open(t, func(o *table.Options) { o.NoSync = true })
			add(t, to, event("request", 1, noon, "{}", "userid", "42"), event("request", 2, noon, "{}"))
			clock.Time = clock.AddDate(0, 0, 1)
			write(t, to)
			if err := os.WriteFile(filepath.Join(to.Dir, fmt.Sprintf(name, kind)), content, 0o600); err != nil {
				t.Fatal(err)
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			if exchanges, unreadable := found(t, to, table.Filter{}); exchanges != 2 || len(unreadable) != 1 || !strings.Contains(unreadable[0], kind) {
				t.Errorf("%d exchanges are found, and %v isn't", exchanges, unreadable)
			}
			if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > 100<<20 {
				t.Errorf("the search takes %d MiB", (after.TotalAlloc-before.TotalAlloc)>>20)
			}
			if erased, err := to.Erase(t.Context(), person); err != nil || erased.Exchanges != 1 || len(erased.Unreadable) != 1 || !strings.Contains(erased.Unreadable[0], kind) {
				t.Errorf("erased %+v, %v", erased, err)
			}
			if exchanges, _ := found(t, to, table.Filter{}); exchanges != 1 {
				t.Errorf("%d exchanges are left", exchanges)
			}
		})
	}
}

// TestDamagedRows are set aside and named, and stop no others.
func TestDamagedRows(t *testing.T) {
	to, clock := open(t, nil)
	for n := range 6 {
		add(t, to, event("request", n, clock.Time, "{}"))
		if n%2 == 0 {
			add(t, to, event("response", n, clock.Time, "{}"))
		}
	}
	dir := to.Dir
	to.Close()
	store, err := bolt.Open(filepath.Join(dir, "sidenote.db"), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	damage := func(b *bolt.Bucket) error {
		key, value := b.Cursor().First()
		return b.Put(key, append([]byte{0xff}, value...))
	}
	if err := store.Update(func(tx *bolt.Tx) error {
		files := tx.Bucket([]byte("files"))
		file, _ := files.Cursor().First()
		return errors.Join(damage(tx.Bucket([]byte("waiting"))), damage(files.Bucket(file)))
	}); err != nil {
		t.Fatal(err)
	}
	store.Close()
	// Who only reads the store leaves them there.
	reader, _ := open(t, func(o *table.Options) { o.Dir, o.Files, o.ReadOnly = dir, table.Directory(dir), true })
	if exchanges, unreadable := found(t, reader, table.Filter{}); exchanges != 4 || len(unreadable) != 2 {
		t.Errorf("a reader finds %d exchanges, and not %v", exchanges, unreadable)
	}
	reader.Close()
	to, _ = open(t, func(o *table.Options) { o.Dir, o.Files = dir, table.Directory(dir) })
	for range 2 {
		if exchanges, unreadable := found(t, to, table.Filter{}); exchanges != 4 || len(unreadable) != 2 {
			t.Errorf("%d exchanges are found, and %v isn't", exchanges, unreadable)
		}
		clock.Time = clock.AddDate(0, 0, 2)
		write(t, to)
	}
	if rows := rowsIn(t, dir); len(rows) != 4 {
		t.Errorf("%d rows are in files", len(rows))
	}
}

// TestANumberThatComesAgain with another event is a conflict, and both stay. With the same event it is nothing new.
func TestANumberThatComesAgain(t *testing.T) {
	to, _ := open(t, nil)
	real := event("request", 1, noon, "{}")
	false1 := event("request", 2, noon, "{}", "agentsequence", "1")
	add(t, to, false1, real, false1, real, event("report", 0, noon, `{"final":true}`, "agentsequence", "2"))
	if exchanges, _ := found(t, to, table.Filter{}); exchanges != 2 {
		t.Errorf("%d exchanges", exchanges)
	}
	verdicts, err := to.Completeness(noon)
	if err != nil || len(verdicts) != 1 || verdicts[0].Conflicts != 1 || verdicts[0].Missing != 0 {
		t.Fatalf("%+v, %v", verdicts, err)
	}
	if got := verdicts[0].String(); strings.Contains(got, "complete") {
		t.Errorf("got verdict %q, want no claim of completeness", got)
	}
}
