/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync/fsynctest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

var modelSeeds = flag.Int("model-seeds", 6, "number of random histories that TestModel tries")

// newYear is the time of the simulation. Its exchanges are of that day and the two before, across the end of a month.
var newYear = time.Date(2027, time.January, 1, 12, 0, 0, 0, time.UTC)

func atNewYear() time.Time { return newYear }

// TestModel compares the table with a slice in memory, under random operations. Any operation can meet a failing
// bucket, a failing fsync or a power failure. It is then repeated, as a sender or an operator would. In between, the
// volume is lost, restored or copied, and all events are delivered again.
func TestModel(t *testing.T) {
	const steps = 100
	var merges uint64
	seeds := *modelSeeds
	if testing.Short() {
		seeds = 2
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			s := &simulation{machine: newMachine(t), random: rand.New(rand.NewPCG(uint64(seed), 0)), oldestDay: 2}
			defer func() {
				if t.Failed() {
					t.Log("history:\n" + strings.Join(s.history, "\n"))
				}
			}()
			s.restart()
			for range steps {
				s.step()
				if s.random.IntN(10) == 0 {
					s.operateVolume()
				}
			}
			merges += s.merges
		})
	}
	if merges == 0 {
		t.Error("no history had a merge")
	}
}

// model is the specification of the table.
type model struct {
	exchanges []modelExchange
	seen      []table.Digest
	// erasedUsers lose their events from before newYear. orphaned has the IDs of exchanges that were erased while pending.
	erasedUsers, orphaned []string
}

type modelExchange struct {
	table.Exchange
	isPending bool
}

func (m model) append(event *table.Event) model {
	if slices.Contains(m.seen, event.ID) {
		return m
	}
	next := m
	next.exchanges, next.seen = slices.Clone(m.exchanges), append(slices.Clone(m.seen), event.ID)
	isLate := event.Time.Before(newYear) && slices.Contains(m.erasedUsers, event.Exchange.UserID)
	if isLate || slices.Contains(m.orphaned, event.Exchange.CorrelationID) {
		return next
	}
	for i, other := range next.exchanges {
		if other.isPending && other.CorrelationID == event.Exchange.CorrelationID {
			other.Request += event.Exchange.Request
			other.Response += event.Exchange.Response
			if event.Kind != table.KindRequest {
				other.Status, other.DurationMS = event.Exchange.Status, event.Exchange.DurationMS
			}
			next.exchanges[i] = modelExchange{Exchange: other.Exchange}
			return next
		}
	}
	next.exchanges = append(next.exchanges, modelExchange{Exchange: event.Exchange, isPending: true})
	return next
}

func (m model) expire() model {
	m.exchanges = slices.Clone(m.exchanges)
	for i := range m.exchanges {
		m.exchanges[i].isPending = false
	}
	return m
}

func (m model) erase(isErased func(modelExchange) bool) model {
	for _, x := range m.exchanges {
		if isErased(x) && x.isPending {
			m.orphaned = append(slices.Clone(m.orphaned), x.CorrelationID)
		}
	}
	m.exchanges = slices.DeleteFunc(slices.Clone(m.exchanges), isErased)
	return m
}

// eraseWhole also takes the other halves of the erased rows, whether they have arrived or not.
func (m model) eraseWhole(isErased func(modelExchange) bool) model {
	var ids []string
	for _, x := range m.exchanges {
		if isErased(x) {
			ids = append(ids, x.CorrelationID)
		}
	}
	m.orphaned = slices.Concat(m.orphaned, ids)
	return m.erase(func(x modelExchange) bool { return slices.Contains(ids, x.CorrelationID) })
}

// duration returns -1 for NULL.
func (x modelExchange) duration() int64 {
	if x.DurationMS == nil {
		return -1
	}
	return *x.DurationMS
}

// slowestFirst returns the IDs of the exchanges that match.
func (m model) slowestFirst(matches func(modelExchange) bool) []string {
	exchanges := slices.Clone(m.exchanges)
	slices.SortFunc(exchanges, func(a, b modelExchange) int { return b.Key().Compare(a.Key()) })
	slices.SortStableFunc(exchanges, func(a, b modelExchange) int { return int(b.duration() - a.duration()) })
	var lines []string
	for _, x := range exchanges {
		if matches(x) {
			lines = append(lines, x.CorrelationID)
		}
	}
	return lines
}

func (m model) describe(withPending bool) []string {
	var exchanges []*table.Exchange
	for _, x := range m.exchanges {
		if withPending || !x.isPending {
			exchanges = append(exchanges, &x.Exchange)
		}
	}
	return describeAll(exchanges)
}

type simulation struct {
	*machine
	random  *rand.Rand
	model   model
	specs   []exchangeSpec
	history []string
	merges  uint64
	// oldestDay is how many days before newYear new exchanges can be.
	oldestDay int

	// firstSpec is the first exchange whose events are still sent.
	firstSpec int
	// delivered has all events in the order in which the table has first acknowledged them.
	delivered []func() *table.Event
	// backup is a copy of the volume, or empty.
	backup string
	// hasOtherVolumes means that the bucket has been used with another volume.
	hasOtherVolumes bool
}

// operation is a call to the table, with the model after it.
type operation struct {
	name string
	call func() error
	want model
	// verify checks more than the result of a query, after a success. It may be nil.
	verify func()
}

func (s *simulation) step() {
	op := s.chooseOperation()
	s.history = append(s.history, op.name)
	for {
		s.injectFault()
		err := op.call()
		isCrashed := s.syncer.Crashed()
		s.heal()
		if err != nil {
			s.history = append(s.history, "  failed: "+err.Error())
			s.checkInjected(err)
		}
		// What was reported as done must also survive a power failure right after it.
		if isCrashed || s.random.IntN(8) == 0 {
			s.history = append(s.history, "  power failure")
			s.cutPower(s.crashRandom())
		}
		if s.db == nil {
			s.restart()
		}
		if err == nil {
			break
		}
		s.checkBetween(s.model, op.want)
		// No row may be lost or doubled if nobody repeats the operation.
		if s.random.IntN(4) == 0 {
			s.history = append(s.history, "  background work")
			check(s.t, s.db.Flush(s.t.Context()))
			s.checkBetween(s.model, op.want)
		}
	}

	s.model = op.want
	s.checkEqual("rows and pending events", s.model.describe(true), selectAll(s.t, s.db))
	rows, err := collect(s.db.Select(s.t.Context(), table.Query{SkipPending: true}))
	check(s.t, err)
	s.checkEqual("rows", s.model.describe(false), rows)
	s.checkComparison()
	s.checkMissing()
	if op.verify != nil {
		op.verify()
	}
}

// checkComparison checks one random comparison, with its result sorted.
func (s *simulation) checkComparison() {
	conditions := map[string]func(modelExchange) bool{
		"status!=200":       func(x modelExchange) bool { return x.Status != 200 },
		"status<5xx":        func(x modelExchange) bool { return x.Status == 200 || x.Status == 404 },
		"duration_ms>=1000": func(x modelExchange) bool { return x.duration() >= 1000 },
		"user_id!=ada":      func(x modelExchange) bool { return x.UserID != "ada" },
	}
	text := s.choose(slices.Sorted(maps.Keys(conditions))...)
	comparison, err := table.ParseComparison(text)
	check(s.t, err)
	rows, err := collect(s.db.Select(s.t.Context(), table.Query{
		Filter: table.Filter{Comparisons: []table.Comparison{comparison}},
		Sort:   table.Sort{By: "duration_ms", IsDescending: true},
		Limit:  10,
	}))
	check(s.t, err)

	var got []string
	for _, x := range rows {
		got = append(got, x.CorrelationID)
	}
	want := s.model.slowestFirst(conditions[text])
	if diff := cmp.Diff(want[:min(len(want), 10)], got); diff != "" {
		s.t.Fatalf("%s, slowest first (-want +got):\n%s", text, diff)
	}
}

func (s *simulation) chooseOperation() operation {
	verifyFlushed := func() { s.checkEqual("files", s.model.describe(false), flushedRows(s.t, s.dir)) }
	switch choice := s.random.IntN(100); {
	case choice < 60:
		return s.appendOperation()
	case choice < 72:
		return s.compactOperation()
	case choice < 82:
		flush := func() error { return s.db.Flush(s.t.Context()) }
		return operation{name: "flush", call: flush, want: s.model, verify: verifyFlushed}
	case choice < 86:
		return operation{name: "shut down", call: s.shutDown, want: s.model, verify: verifyFlushed}
	case choice < 90:
		// Without the flush, a redelivery to another volume could join what has expired.
		expire := func() error { return errors.Join(s.db.ExpirePending(), s.db.Flush(s.t.Context())) }
		return operation{name: "expire", call: expire, want: s.model.expire()}
	case choice < 92:
		return s.retentionOperation()
	case choice < 94:
		return s.bodyRetentionOperation()
	default:
		return s.eraseOperation()
	}
}

// appendOperation sends an event of a recent exchange, so that some are joined and some are duplicates.
func (s *simulation) appendOperation() operation {
	if len(s.specs) == s.firstSpec || s.random.IntN(3) == 0 {
		spec := numberedExchange(len(s.specs) + 1)
		spec.time = spec.time.Add(newYear.Sub(noon)).AddDate(0, 0, -s.random.IntN(s.oldestDay+1))
		spec.team = s.choose("risk", "search")
		spec.user = s.choose("ada", "bob", "eve")
		spec.request = "question-of-" + spec.user
		spec.response = "answer-for-" + spec.user
		spec.status = []int64{0, 200, 404, 503}[s.random.IntN(4)]
		spec.durationMS = new(1000 * s.random.Int64N(4))
		s.specs = append(s.specs, spec)
	}
	spec := s.specs[max(len(s.specs)-1-int(2*s.random.ExpFloat64()), s.firstSpec)]
	kind := bothKinds[s.random.IntN(2)]
	if !slices.Contains(s.model.seen, spec.event(kind, newYear).ID) {
		s.delivered = append(s.delivered, func() *table.Event { return spec.event(kind, newYear) })
	}
	return operation{
		name: fmt.Sprint("append ", kind, " ", spec.id, " of ", spec.user),
		call: func() error { return s.db.Append(s.t.Context(), spec.event(kind, newYear)) },
		want: s.model.append(spec.event(kind, newYear)),
	}
}

// compactOperation merges the files of the days before newYear's, which are in a month that has ended.
func (s *simulation) compactOperation() operation {
	call := func() error {
		before := s.db.exchanges.compactor.merges.Load()
		defer func() { s.merges += s.db.exchanges.compactor.merges.Load() - before }()
		return errors.Join(s.db.Flush(s.t.Context()), s.db.Compact(s.t.Context()))
	}
	verify := func() {
		s.checkEqual("files", s.model.describe(false), flushedRows(s.t, s.dir))
		// A volume merges only the files that it knows it has written.
		if s.hasOtherVolumes {
			return
		}
		var partitions []string
		for text := range readFiles(s.t, s.dir, block.MonthPrefix) {
			name, err := block.ParseName(text)
			check(s.t, err)
			if name.TimeRange().Max < table.NewTimestamp(newYear.Add(-12*time.Hour)) && slices.Contains(partitions, name.Partition()) {
				s.t.Fatalf("%s has several files", name.Partition())
			}
			partitions = append(partitions, name.Partition())
		}
	}
	return operation{name: "compact", call: call, want: s.model, verify: verify}
}

// retentionOperation deletes the oldest of the three days. Its events are not sent again.
func (s *simulation) retentionOperation() operation {
	cutoff := newYear.Add(-36 * time.Hour)
	call := func() error {
		return s.db.exchanges.flusher.catchUpAndRewrite(s.t.Context(), func() error {
			return s.db.exchanges.retention.deleteBefore(s.t.Context(), cutoff)
		})
	}
	s.firstSpec = len(s.specs)
	want := s.model.erase(func(x modelExchange) bool { return x.Time < table.NewTimestamp(cutoff) })
	s.oldestDay = 1
	return operation{name: "retention", call: call, want: want}
}

// bodyRetentionOperation removes the bodies of the rows of the oldest day, or of the oldest two.
func (s *simulation) bodyRetentionOperation() operation {
	cutoff := newYear.Add(-12*time.Hour).AddDate(0, 0, -s.random.IntN(2))
	call := func() error {
		defer s.db.caches.purge()
		return s.db.exchanges.retention.expireBodiesBefore(s.t.Context(), cutoff)
	}
	want := s.model
	want.exchanges = slices.Clone(want.exchanges)
	for i, x := range want.exchanges {
		if !x.isPending && x.Time < table.NewTimestamp(cutoff) {
			want.exchanges[i].Request, want.exchanges[i].Response = "", ""
		}
	}
	return operation{name: "body retention", call: call, want: want}
}

func (s *simulation) eraseOperation() operation {
	user := s.choose("ada", "bob", "eve")
	name, filter := "erase "+user, table.Filter{Where: map[string][]string{"user_id": {user}}}
	// An erasure with a comparison has no tombstone, so late events are stored.
	isPartial := s.random.IntN(3) == 0
	want := s.model.eraseWhole(func(x modelExchange) bool {
		return x.UserID == user && (!isPartial || x.duration() > 1000)
	})
	if isPartial {
		name += " if slow"
		filter.Comparisons = []table.Comparison{{Field: "duration_ms", Operator: table.Greater, Value: "1000"}}
	} else {
		want.erasedUsers = append(slices.Clone(want.erasedUsers), user)
	}
	wantCount := len(s.model.exchanges) - len(want.exchanges)
	var counts []int

	call := func() error {
		result, err := s.db.Erase(s.t.Context(), erasure.Request{Filter: filter})
		counts = append(counts, result.Exchanges)
		if err == nil && len(result.Remains) > 0 {
			return fmt.Errorf("%w: %s remains", table.ErrUnavailable, result.Remains[0])
		}
		if len(result.Unreadable) > 0 {
			return result.Unreadable[0]
		}
		return err
	}
	verify := func() {
		if len(counts) == 1 && counts[0] != wantCount {
			s.t.Fatalf("erased %d exchanges, want %d", counts[0], wantCount)
		}
		// A shorter text, such as "-ada", can occur in a UUID.
		paths := append(findOnDisk(s.t, s.dir, "question-of-"+user), findOnDisk(s.t, s.dir, "answer-for-"+user)...)
		if len(paths) > 0 && !isPartial {
			s.t.Fatalf("erased data remains in %s", paths)
		}
		if names := s.versions.list(); len(names) > 0 {
			s.t.Fatalf("old versions remain of %s", names)
		}
	}
	return operation{name: name, call: call, want: want, verify: verify}
}

// operateVolume does one of the things that an operator or an accident does to a volume.
func (s *simulation) operateVolume() {
	switch choice := s.random.IntN(5); {
	case choice == 0:
		s.history = append(s.history, "lose the volume")
		s.replaceVolume("")
	case choice == 1 || s.backup == "":
		s.history = append(s.history, "back up")
		s.backup = s.t.TempDir()
		copyVolume(s.t, s.dir, s.backup)
	case choice == 2:
		s.history = append(s.history, "start and stop a copy of the backup")
		s.runCopy()
	default:
		s.history = append(s.history, "restore")
		s.replaceVolume(s.backup)
	}
	s.checkEqual("rows and pending events", s.model.describe(true), selectAll(s.t, s.db))
	s.checkMissing()
}

// replaceVolume kills the server, sometimes during a flush. It continues with a backup or, if that is empty, with a
// new volume, and then delivers all events again.
func (s *simulation) replaceVolume(backup string) {
	if s.random.IntN(2) == 0 {
		s.injectFault()
		s.history = append(s.history, fmt.Sprint("  last flush: ", s.db.Flush(s.t.Context())))
		s.heal()
	}
	s.cutPower(s.crashRandom())
	flushed := describeAll(flushedRows(s.t, s.dir))
	copyVolume(s.t, backup, s.dir)
	s.hasOtherVolumes = true
	// The list of due purges is gone. A real bucket makes the next erasure name these versions.
	s.versions.names.Clear()
	check(s.t, os.Remove(filepath.Join(s.dir, objstore.OwnerName)))
	s.mount(s.dir)
	s.restart()

	got := describeAll(selectAll(s.t, s.db))
	for _, row := range flushed {
		if !slices.Contains(got, row) {
			s.t.Fatalf("lost the flushed row %q", row)
		}
	}
	exchangeID := func(row string) string { return row[:strings.Index(row, ":")] }
	for i, row := range got {
		hasID := func(x modelExchange) bool { return x.CorrelationID == exchangeID(row) }
		if (i > 0 && got[i-1] == row && !s.isSplit(row)) || !slices.ContainsFunc(s.model.exchanges, hasID) {
			s.t.Fatalf("got %q, which is a duplicate or was erased", row)
		}
	}
	removals, err := s.db.Removals(s.t.Context())
	check(s.t, err)
	if backup == "" && !slices.Contains(removals[table.RemovedWithVolume], formatDay(newYear)) {
		s.t.Fatalf("got the removals %v, want the day of the lost volume", removals)
	}

	check(s.t, s.db.importJournal(s.t.Context()))
	for _, event := range s.delivered {
		check(s.t, s.db.Append(s.t.Context(), event()))
	}
}

// runCopy lets a second server flush from a copy of the backup, while the first is running.
func (s *simulation) runCopy() {
	dir := s.t.TempDir()
	copyVolume(s.t, s.backup, dir)
	s.hasOtherVolumes = true
	copied := openTable(s.t, Options{Dir: dir, Bucket: s.bucket, Now: atNewYear})
	// After the loss of a volume, the backup no longer owns the bucket.
	if err := copied.Close(); !errors.Is(err, ErrOwned) {
		check(s.t, err)
	}
	if s.random.IntN(2) == 0 {
		s.cutPower(s.crashRandom())
		s.restart()
	} else {
		check(s.t, s.db.exchanges.flusher.refresh(s.t.Context()))
	}
}

// isSplit reports whether the events of a row's exchange have expired separately. Without bodies, both rows look alike.
func (s *simulation) isSplit(row string) bool {
	isOther := func(x modelExchange) bool { return !strings.HasPrefix(row, x.CorrelationID) }
	return len(slices.DeleteFunc(slices.Clone(s.model.exchanges), isOther)) > 1
}

// checkMissing compares the counts with the events that were delivered. The clock stands at newYear, so the events of
// earlier days are below the watermark, and the events of newYear's day are not.
func (s *simulation) checkMissing() {
	var highest, highestOld, deliveredOld uint64
	for _, event := range s.delivered {
		highest = max(highest, event().Sequence)
		if event().Time.Before(newYear) {
			highestOld = max(highestOld, event().Sequence)
		}
	}
	for _, event := range s.delivered {
		if event().Sequence <= highestOld {
			deliveredOld++
		}
	}
	wantMissing := highestOld - deliveredOld
	// Unlike a real agent, the simulation can number a new event below an old one. The lowest event decides about the
	// gap before it.
	if highestOld > 0 {
		bySequence := func(a, b func() *table.Event) int { return int(a().Sequence) - int(b().Sequence) }
		if lowest := slices.MinFunc(s.delivered, bySequence)(); !lowest.Time.Before(newYear) {
			wantMissing -= lowest.Sequence - 1
		}
	}
	wantInFlight := highest - uint64(len(s.delivered)) - wantMissing

	summaries, err := s.db.Completeness(s.t.Context(), time.Time{})
	check(s.t, err)
	var total completeness.Summary
	for _, summary := range summaries {
		total.Merge(summary)
	}
	missing := total.Missing + total.MissingAtStart + total.Losses.Rows() + total.Conflicts
	if missing != wantMissing || total.InFlight != wantInFlight {
		s.t.Fatalf("got %d missing events and %d in flight, want %d and %d",
			missing, total.InFlight, wantMissing, wantInFlight)
	}
}

func (s *simulation) injectFault() {
	// Most operations have few syncs and calls, but an erasure has dozens.
	nth := 1 + s.random.IntN(1<<s.random.IntN(6))
	var calls atomic.Int64
	failNth := func(objstoretest.Op, string) error {
		if calls.Add(1) == int64(nth) {
			return table.ErrUnavailable
		}
		return nil
	}
	switch s.random.IntN(7) {
	case 0, 1:
		s.syncer.CrashAt(nth, s.crashRandom())
	case 2:
		s.syncer.FailAt(nth)
	case 3:
		s.bucket.Before(failNth)
	case 4:
		s.bucket.After(failNth)
	}
}

func (s *simulation) heal() {
	s.syncer.CrashAt(0, nil)
	s.syncer.FailAt(0)
	s.bucket.Before(nil)
	s.bucket.After(nil)
}

// crashRandom decides whether a power failure loses all unsynced changes, or a random part of them.
func (s *simulation) crashRandom() *rand.Rand {
	if s.random.IntN(2) == 0 {
		return nil
	}
	return rand.New(rand.NewPCG(s.random.Uint64(), 0))
}

func (s *simulation) restart() {
	options := Options{
		TeamBy:       s.choose("", "team"),
		SegmentBytes: int64(200 << s.random.IntN(5)),
		Now:          atNewYear,
	}
	s.history = append(s.history, fmt.Sprintf("  open team-by=%s segment-bytes=%d", options.TeamBy, options.SegmentBytes))
	check(s.t, s.start(options))
	check(s.t, s.db.publishStatus(s.t.Context()))
}

func (s *simulation) choose(values ...string) string {
	return values[s.random.IntN(len(values))]
}

func (s *simulation) checkInjected(err error) {
	for _, injected := range []error{table.ErrUnavailable, fsynctest.ErrInjected, fsynctest.ErrPowerFailure} {
		if errors.Is(err, injected) {
			return
		}
	}
	s.t.Fatalf("unexpected error: %v", err)
}

func (s *simulation) checkEqual(what string, want []string, got []*table.Exchange) {
	if diff := cmp.Diff(want, describeAll(got)); diff != "" {
		s.t.Fatalf("%s (-want +got):\n%s", what, diff)
	}
}

// checkBetween checks that an operation that failed has changed nothing that it would not have changed anyway.
func (s *simulation) checkBetween(before, after model) {
	got := describeAll(selectAll(s.t, s.db))
	rowsBefore, rowsAfter := before.describe(true), after.describe(true)
	for i, row := range got {
		isDuplicate := i > 0 && got[i-1] == row && !s.isSplit(row)
		if isDuplicate || (!slices.Contains(rowsBefore, row) && !slices.Contains(rowsAfter, row)) {
			s.t.Fatalf("got %q, which is a duplicate or was never stored", row)
		}
	}
	for _, row := range rowsBefore {
		if slices.Contains(rowsAfter, row) && !slices.Contains(got, row) {
			s.t.Fatalf("lost %q", row)
		}
	}
}
