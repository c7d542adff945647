/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"uuid"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync/fsynctest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// workload passes through every kind of record and every step in the life of a segment.
var workload = []string{
	"request c1 seq=1", "request c2 seq=2", "request c3 seq=3", "request c4 seq=4", "request c5 seq=5",
	"request secret seq=6 user=ann", "flush",
	"response c1 seq=7", "flush",
	"response c2 seq=8", "response c3 seq=9", "response c4 seq=10", "flush",
	"request c6 seq=11", "response c6 seq=12", "request c6 seq=11", "erase", "flush",
	"report conflict seq=1", "request c7", "flush",
	"response c7", "response c5 seq=13", "flush",
}

// client runs steps of the workload, and remembers what it was promised.
type client struct {
	t *testing.T
	// blocks stands for the bucket.
	blocks  map[uuid.UUID][]*table.Exchange
	removed []uuid.UUID
	done    []string
}

func (c *client) run(h *head.Head, step string) (err error) {
	switch step {
	case "flush":
		err = c.flush(h)
	case "erase":
		_, err = h.ErasePending(matchUser(c.t, "ann"))
	default:
		err = h.Append(c.t.Context(), newEvent(step, noon))
	}
	if err == nil {
		c.done = append(c.done, step)
	}
	return err
}

func (c *client) flush(h *head.Head) error {
	if err := h.CutSegment(); err != nil {
		return err
	}
	for _, id := range h.ClosedSegments() {
		snapshot, err := h.Snapshot()
		if err != nil {
			return err
		}
		c.blocks[id] = readRows(c.t, snapshot.Segment(id))
		snapshot.Release()
		if err := h.RemoveSegment(id); err != nil {
			return err
		}
		c.removed = append(c.removed, id)
	}
	return nil
}

// rows returns what a query would see.
func (c *client) rows(h *head.Head) []*table.Exchange {
	rows := readAll(c.t, h)
	snapshot := takeSnapshot(c.t, h)
	for id, block := range c.blocks {
		if snapshot.Segment(id) == nil {
			rows = append(rows, block...)
		} else if slices.Contains(c.removed, id) {
			c.t.Fatal("a removed segment is back")
		}
	}
	return rows
}

// verifyPromises checks that each acknowledged body is there, that none is there twice, and that an erasure holds.
func (c *client) verifyPromises(h *head.Head) {
	c.t.Helper()
	bodies := make(map[string]int)
	for _, x := range c.rows(h) {
		for body := range strings.FieldsSeq(x.Request + " " + x.Response) {
			if bodies[body]++; bodies[body] > 1 {
				c.t.Fatalf("%s is stored twice", body)
			}
		}
	}
	for _, step := range c.done {
		if step == "erase" && bodies["request-secret"] > 0 {
			c.t.Fatal("the erased event is back")
		}
		if !strings.Contains(step, " c") || strings.Contains(step, "omitted") || strings.HasPrefix(step, "report") {
			continue
		}
		if body := strings.Join(strings.Fields(step)[:2], "-"); bodies[body] == 0 {
			c.t.Fatalf("%s was acknowledged, but is lost", body)
		}
	}
}

// verifyRecovery opens a crash image, resumes the workload, and delivers everything once more.
func (c *client) verifyRecovery(image string) {
	c.t.Helper()
	h := openHead(c.t, head.Options{Dir: filepath.Join(image, "head")})
	c.verifyPromises(h)
	for _, step := range slices.Concat(workload[len(c.done):], workload) {
		check(c.t, c.run(h, step))
	}
	requireEachOnce(c.t, c.rows(h), 7)

	all, err := h.Completeness(c.t.Context(), noon, noon.Add(time.Hour), noon.Add(time.Hour))
	check(c.t, err)
	if len(all) != 1 || all[0].Conflicts != 1 || all[0].Missing != 0 {
		c.t.Fatalf("got summaries %+v, want one with a conflict and no gap", all)
	}
}

func newClient(t *testing.T) (*client, *fsynctest.Syncer, head.Options) {
	root := t.TempDir()
	simulator := newSimulator(t, root)
	c := &client{t: t, blocks: make(map[uuid.UUID][]*table.Exchange)}
	return c, simulator, head.Options{Dir: filepath.Join(root, "head"), Syncer: simulator}
}

// forEachSync runs a subtest for each fsync of the workload, counted from 1.
func forEachSync(t *testing.T, test func(t *testing.T, n int)) {
	c, simulator, options := newClient(t)
	h := openHead(t, options)
	for _, step := range workload {
		check(t, c.run(h, step))
	}
	if simulator.Syncs() < len(workload) {
		t.Fatalf("got %d syncs for %d steps", simulator.Syncs(), len(workload))
	}
	for n := 1; n <= simulator.Syncs(); n++ {
		t.Run(fmt.Sprint(n), func(t *testing.T) { test(t, n) })
	}
}

func TestPowerFailureAtEachSync(t *testing.T) {
	forEachSync(t, func(t *testing.T, n int) {
		// Without a source of randomness, nothing survives that was not synced.
		for _, random := range []*rand.Rand{nil, rand.New(rand.NewPCG(uint64(n), 1))} {
			c, simulator, options := newClient(t)
			simulator.CrashAt(n, random)
			if h, err := head.Open(options); err == nil {
				for _, step := range workload {
					if c.run(h, step) != nil {
						break
					}
				}
				_ = h.Close()
			}
			if !simulator.Crashed() {
				t.Fatal("the power did not fail")
			}
			c.verifyRecovery(simulator.Crash())
		}
	})
}

func TestRetryAfterEachFailedSync(t *testing.T) {
	forEachSync(t, func(t *testing.T, n int) {
		c, simulator, options := newClient(t)
		simulator.FailAt(n)
		failures := 0
		h, err := head.Open(options)
		if err != nil {
			failures++
			h, err = head.Open(options)
		}
		check(t, err)
		defer func() { check(t, h.Close()) }()

		for _, step := range workload {
			if c.run(h, step) != nil {
				failures++
				check(t, c.run(h, step))
				c.verifyPromises(h)
			}
		}
		if failures != 1 {
			t.Errorf("got %d failures, want 1", failures)
		}
		c.verifyRecovery(simulator.Crash())
	})
}

// A process that is killed leaves its writes in the page cache, where the next one finds them.
func TestReplayedEventsAreSyncedBeforeTheirDuplicatesAreAcknowledged(t *testing.T) {
	dir := t.TempDir()
	simulator := newSimulator(t, dir)
	killed := openHead(t, head.Options{Dir: dir, Syncer: fsync.None{}})
	appendEvents(t, killed, exchangeEvents(1)...)
	check(t, killed.Close())

	appendEvents(t, openHead(t, head.Options{Dir: dir, Syncer: simulator}), exchangeEvents(1)...)
	requireEachOnce(t, readAll(t, openHead(t, head.Options{Dir: simulator.Crash()})), 1)
}

// gatedSyncer lets a test decide when an fsync of the log ends, and how.
type gatedSyncer struct {
	fsync.None
	isGated atomic.Bool
	started chan struct{}
	results chan error
}

func (g *gatedSyncer) SyncFile(*os.File) error {
	if !g.isGated.Load() {
		return nil
	}
	g.started <- struct{}{}
	return <-g.results
}

// startBehindSync starts an append and holds its fsync. It then starts the other appends, and returns once they are
// written. The channel receives the results of all.
func startBehindSync(t *testing.T, first string, others ...string) (*head.Head, *gatedSyncer, <-chan error) {
	gate := &gatedSyncer{started: make(chan struct{}, 1+len(others)), results: make(chan error)}
	h := openHead(t, head.Options{Syncer: gate})
	gate.isGated.Store(true)
	results := make(chan error, 1+len(others))
	start := func(line string) {
		go func() { results <- h.Append(t.Context(), newEvent(line, noon)) }()
	}

	start(first)
	select {
	case <-gate.started:
	case err := <-results:
		t.Fatalf("Append returned %v without an fsync", err)
	}
	for _, line := range others {
		start(line)
	}
	for stats := h.Stats(); stats.PendingEvents+int(stats.Duplicates) <= len(others); stats = h.Stats() {
		runtime.Gosched()
	}
	return h, gate, results
}

func TestConcurrentAppendsShareOneSync(t *testing.T) {
	_, gate, results := startBehindSync(t, "request c1", "request c2", "request c3", "request c4")
	close(gate.results)
	for range 4 {
		check(t, <-results)
	}
	if syncs := 1 + len(gate.started); syncs != 2 {
		t.Errorf("got %d syncs, want one for the first append and one for all others", syncs)
	}
}

func TestFailedSyncFailsDuplicatesAndLaterAppends(t *testing.T) {
	for _, other := range []string{"request c1 seq=1", "request c2 seq=2"} {
		h, gate, results := startBehindSync(t, "request c1 seq=1", other)
		gate.isGated.Store(false)
		gate.results <- fsynctest.ErrInjected
		for range 2 {
			if err := <-results; !errors.Is(err, fsynctest.ErrInjected) {
				t.Errorf("with %q: got %v, want the error of the fsync", other, err)
			}
		}
		if rows := readAll(t, h); len(rows) != 0 {
			t.Errorf("with %q: got %d rows, want none", other, len(rows))
		}
	}
}

func TestConcurrentUse(t *testing.T) {
	const senders, exchanges = 8, 400
	var commits atomic.Int64
	dir := t.TempDir()
	h := openHead(t, head.Options{Dir: dir, SegmentBytes: 4000, OnCommit: func(*table.Exchange) { commits.Add(1) }})

	var sending sync.WaitGroup
	for sender := range senders {
		// Four senders deliver each exchange, two of them in reverse order.
		sending.Go(func() {
			for n := 1 + sender%2; n <= exchanges; n += 2 {
				events := exchangeEvents(n)
				if sender >= senders/2 {
					slices.Reverse(events)
				}
				for _, line := range events {
					if err := h.Append(t.Context(), newEvent(line, noon)); err != nil {
						t.Error(err)
					}
				}
			}
		})
	}
	c := &client{t: t, blocks: make(map[uuid.UUID][]*table.Exchange)}
	for range 20 {
		check(t, c.flush(h))
		c.verifyPromises(h)
		summaries(t, h, noon)
	}
	sending.Wait()

	requireEachOnce(t, c.rows(h), exchanges)
	if commits.Load() != exchanges {
		t.Errorf("got %d calls of OnCommit, want %d", commits.Load(), exchanges)
	}
}

// twoRowLog returns the file of an open segment whose last record is the row c2, and the size before that record.
func twoRowLog(t *testing.T) (name string, content []byte, lastRecord int) {
	dir := t.TempDir()
	h := openHead(t, head.Options{Dir: dir})
	path := segmentPaths(t, dir)[0]
	appendEvents(t, h, exchangeEvents(1)...)
	appendEvents(t, h, exchangeEvents(2)[0])
	lastRecord = len(readFiles(t, dir)[path])
	appendEvents(t, h, exchangeEvents(2)[1])
	return filepath.Base(path), readFiles(t, dir)[path], lastRecord
}

func TestTornTailIsTruncated(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and has no concurrency for the race detector")
	}
	name, content, lastRecord := twoRowLog(t)
	for size := lastRecord + 1; size < len(content)-8; size += 7 {
		// The file system may have stored the new size, but not all data.
		for _, zeros := range []int{0, len(content) - size, 1000} {
			dir := t.TempDir()
			check(t, os.WriteFile(filepath.Join(dir, name), slices.Concat(content[:size], make([]byte, zeros)), 0o600))

			h := openHead(t, head.Options{Dir: dir})
			appendEvents(t, h, exchangeEvents(2)[1])
			check(t, h.CutSegment())
			check(t, h.Close())
			requireEachOnce(t, readAll(t, openHead(t, head.Options{Dir: dir, ReadOnly: true})), 2)
		}
	}
}

func TestEveryCorruptByteIsReportedAndLosesNoLaterRecord(t *testing.T) {
	if testing.Short() {
		t.Skip("slow, and has no concurrency for the race detector")
	}
	const versionStart, versionEnd = 8, 12
	name, content, lastRecord := twoRowLog(t)
	dir := t.TempDir()
	for offset := range lastRecord {
		if versionStart <= offset && offset < versionEnd {
			continue
		}
		corrupt := slices.Clone(content)
		corrupt[offset] ^= 0x81
		check(t, os.WriteFile(filepath.Join(dir, name), corrupt, 0o600))

		h := openHead(t, head.Options{Dir: dir, ReadOnly: true})
		snapshot := takeSnapshot(t, h)
		rows := readRows(t, snapshot.Segments...)
		if len(snapshot.Unreadable) != 1 || len(rows) == 0 || rows[len(rows)-1].Response != "response-c2" {
			t.Fatalf("offset %d: got %d rows and %v, want c2 and a report", offset, len(rows), snapshot.Unreadable)
		}
		snapshot.Release()
		check(t, h.Close())
	}
}

func TestReplayCountsOnlyWhatIsLost(t *testing.T) {
	// The log of twoRowLog has the request of c1, the row c1, the request of c2, and the row c2.
	flipFirst := func(text string, count int) func([]byte) []byte {
		return func(log []byte) []byte { return bytes.Replace(log, []byte(text), bytes.ToUpper([]byte(text)), count) }
	}
	tests := map[string]struct {
		damage func([]byte) []byte
		want   uint64
	}{
		"torn write":            {flipFirst("response-c2", 1), 0},
		"header of the file":    {func(log []byte) []byte { return append([]byte("x"), log[1:]...) }, 0},
		"event that was joined": {flipFirst("request-c1", 1), 0},
		"event and its row":     {flipFirst("request-c1", 2), 1},
		"zeros":                 {func(log []byte) []byte { return make([]byte, len(log)) }, 1},
		"empty file":            {func([]byte) []byte { return nil }, 1},
	}
	name, content, _ := twoRowLog(t)
	for description, tc := range tests {
		dir := t.TempDir()
		check(t, os.WriteFile(filepath.Join(dir, name), tc.damage(content), 0o600))
		if got := totalCompleteness(t, openHead(t, head.Options{Dir: dir})); got.Losses.Rows() != tc.want || got.Missing > 0 {
			t.Errorf("%s: got %q, want %d lost and none missing", description, got, tc.want)
		}
	}
}

func TestCorruptLastRowIsNoGapAfterAKill(t *testing.T) {
	dir, killed := t.TempDir(), t.TempDir()
	h := openHead(t, head.Options{Dir: dir})
	appendEvents(t, h, exchangeEvents(1)...)
	corruptText(t, dir, "response-c1")
	if _, err := takeSnapshot(t, h).Segments[0].Read(t.Context(), rowset.Selection{0}, table.AllColumns); err == nil {
		t.Fatal("the corrupt row was read")
	}
	check(t, os.CopyFS(killed, os.DirFS(dir)))

	h = openHead(t, head.Options{Dir: killed})
	appendEvents(t, h, exchangeEvents(2)...)
	if got := totalCompleteness(t, h); got.Losses.Rows() != 1 || got.Missing > 0 {
		t.Errorf("got %q, want 1 lost and none missing", got)
	}
}

func totalCompleteness(t *testing.T, h *head.Head) (total completeness.Summary) {
	all, err := h.Completeness(t.Context(), time.Time{}, noon.Add(time.Hour), noon.Add(time.Hour))
	check(t, err)
	for _, summary := range all {
		total.Merge(summary)
	}
	return total
}

func TestRecordInsideABodyIsNotReplayed(t *testing.T) {
	const firstRecord = 28
	_, embedded, _ := twoRowLog(t)
	dir := t.TempDir()
	h := openHead(t, head.Options{Dir: dir})
	carrier := newEvent("request carrier", noon)
	carrier.Exchange.RequestBinary = embedded
	check(t, h.Append(t.Context(), carrier))
	appendEvents(t, h, "request next")

	// Without the carrier's header, the replay searches its body for the next record.
	path := segmentPaths(t, dir)[0]
	content := readFiles(t, dir)[path]
	content[firstRecord] ^= 1
	check(t, os.WriteFile(path, content, 0o600))

	snapshot := takeSnapshot(t, openHead(t, head.Options{Dir: dir, ReadOnly: true}))
	var got []string
	for _, x := range readRows(t, append(snapshot.Segments, snapshot.Pending)...) {
		got = append(got, x.CorrelationID)
	}
	if diff := cmp.Diff([]string{"next"}, got); diff != "" {
		t.Errorf("exchanges (-want, +got): %s", diff)
	}
}
