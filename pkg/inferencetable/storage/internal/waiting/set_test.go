/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package waiting_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync/fsynctest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/waiting"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const fileName = "waiting.jsonl"

var noon = time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open returns a set that has room for about 100 entries.
func open(t *testing.T, dir string, syncer fsync.Syncer) *waiting.Set {
	t.Helper()
	options := waiting.Options{Path: filepath.Join(dir, fileName), Syncer: syncer, MaxBytes: 52_000, Logger: zap.NewNop()}
	set, err := waiting.Open(options, noon)
	check(t, err)
	return set
}

func newEntries(id string, second int, namespaces ...string) []*waiting.Entry {
	receivedAt := noon.Add(time.Duration(second) * time.Second)
	return []*waiting.Entry{{Score: table.Score{Exchange: id}, Namespaces: namespaces, ReceivedAt: receivedAt}}
}

func listIDs(set *waiting.Set) []string {
	var ids []string
	for _, entry := range set.All() {
		ids = append(ids, entry.Score.Exchange)
	}
	slices.Sort(ids)
	return ids
}

func wantIDs(t *testing.T, set *waiting.Set, want ...string) {
	t.Helper()
	if got := listIDs(set); !slices.Equal(got, want) {
		t.Errorf("got the scores %q, want %q", got, want)
	}
}

func TestFullSetEvictsTheOldestOfTheLargestSender(t *testing.T) {
	const flood = 500
	set := open(t, t.TempDir(), fsync.None{})
	addUnmatched := func(entries []*waiting.Entry) {
		check(t, set.Add(entries))
		set.Record(map[*waiting.Entry]table.ScoreState{entries[0]: table.ScoreWaiting})
	}
	addUnmatched(newEntries("quiet", 0, "a"))
	for n := range flood {
		addUnmatched(newEntries(fmt.Sprintf("%03d", n), n+1, "b"))
	}

	ids := listIDs(set)
	kept := len(ids) - 1
	if kept < 80 || kept > 110 || ids[0] != fmt.Sprint(flood-kept) || ids[kept] != "quiet" {
		t.Errorf("got %q, want about 100 of the newest, and quiet", ids)
	}
	if evicted := int(set.Stats().Evicted); evicted != flood-kept {
		t.Errorf("got %d evictions, want %d", evicted, flood-kept)
	}
}

func TestFullSetKeepsScoresThatWereNotSearchedFor(t *testing.T) {
	set := open(t, t.TempDir(), fsync.None{})
	var err error
	accepted := -1
	for ; err == nil && accepted < 500; accepted++ {
		err = set.Add(newEntries("x", 0))
	}
	if !errors.Is(err, table.ErrBusy) || len(set.All()) != accepted {
		t.Errorf("got %v with %d of %d scores, want ErrBusy with all", err, len(set.All()), accepted)
	}
}

func TestFloodRefusesOnlyItsSender(t *testing.T) {
	set := open(t, t.TempDir(), fsync.None{})
	flood := func(namespace string) (accepted int) {
		for accepted < 500 && set.Add(newEntries("x", 0, namespace)) == nil {
			accepted++
		}
		return accepted
	}
	full := flood("first")
	flood("second")

	for range 20 {
		entries := newEntries("y", 0, "quiet")
		check(t, set.Add(entries))
		set.Record(map[*waiting.Entry]table.ScoreState{entries[0]: table.ScoreWaiting})
	}
	for n := range 100 {
		flood(fmt.Sprint("third", n))
	}
	if got := len(set.All()); got > 2*full || set.Stats().Evicted > 0 {
		t.Errorf("got %d scores and %+v, want at most twice %d, and no evictions", got, set.Stats(), full)
	}
}

func TestDamagedLinesLoseNoOthers(t *testing.T) {
	dir := t.TempDir()
	set := open(t, dir, fsync.None{})
	for _, id := range []string{"a", "corrupt", "c", "torn"} {
		check(t, set.Add(newEntries(id, 0)))
	}
	content, err := os.ReadFile(filepath.Join(dir, fileName))
	check(t, err)
	damaged := strings.Replace(string(content[:len(content)-5]), "corrupt", "\x00", 1)
	check(t, os.WriteFile(filepath.Join(dir, fileName), []byte(damaged), 0o600))

	check(t, open(t, dir, fsync.None{}).Add(newEntries("d", 0)))
	wantIDs(t, open(t, dir, fsync.None{}), "a", "c", "d")
}

func TestSetGoesOnAfterEachFailedSync(t *testing.T) {
	const syncs = 6
	for failing := 1; failing <= syncs; failing++ {
		dir := t.TempDir()
		syncer := fsynctest.New(t, dir)
		set := open(t, dir, syncer)
		syncer.FailAt(failing)
		erase := func() error {
			_, err := set.Erase(func(entry *waiting.Entry) bool { return entry.Score.Exchange == "erased" })
			return err
		}
		var acknowledged []string
		add := func(id string) error {
			err := set.Add(newEntries(id, 0))
			if err == nil {
				acknowledged = append(acknowledged, id)
			}
			return err
		}
		err := errors.Join(add("a-long-id"), set.Add(newEntries("erased", 0)), erase(), add("b"))
		if !errors.Is(err, fsynctest.ErrInjected) {
			t.Fatalf("sync %d: got %v, want its failure", failing, err)
		}
		check(t, add("c"))

		wantIDs(t, set, acknowledged...)
		restarted := open(t, syncer.Crash(), fsync.None{})
		isErased := func(id string) bool { return id == "erased" } // It is back if the erasure has failed.
		if got := slices.DeleteFunc(listIDs(restarted), isErased); !slices.Equal(got, acknowledged) {
			t.Errorf("sync %d: got %q after a crash, want %q", failing, got, acknowledged)
		}
	}
}

// An empty list of namespaces allows none, and must not become nil, which allows all.
func TestRestartKeepsTheSendersNamespaces(t *testing.T) {
	dir := t.TempDir()
	check(t, open(t, dir, fsync.None{}).Add(newEntries("a", 0, []string{}...)))
	if got := open(t, dir, fsync.None{}).All(); len(got) != 1 || got[0].Namespaces == nil {
		t.Errorf("got %+v, want one entry with an empty list", got)
	}
}

func TestAwaitedEntryIsNeitherNewNorDue(t *testing.T) {
	set := open(t, t.TempDir(), fsync.None{})
	var isAwaited atomic.Bool
	entries := newEntries("awaited", 0)
	entries[0].IsAwaited = &isAwaited
	check(t, set.Add(entries))

	for _, awaits := range []bool{true, false} {
		isAwaited.Store(awaits)
		if isDue := len(set.TakeDue(noon.Add(time.Minute), false)) > 0; isDue == awaits {
			t.Errorf("got due=%t for an entry with awaited=%t", isDue, awaits)
		}
		if isNew := len(set.TakeNew()) > 0; isNew == awaits {
			t.Errorf("got new=%t for an entry with awaited=%t", isNew, awaits)
		}
	}
}
