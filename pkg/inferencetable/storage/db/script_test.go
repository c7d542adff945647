/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore/objstoretest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// TestScripts runs the scripts in testdata. Time is simulated, and starts on 2026-12-21 at 12:00 UTC. A row is printed
// as "ID: REQUEST / RESPONSE", and the IDs of segments as S1, S2 and so on. These commands control the table:
//
//	open [run] [team-by=team] [flush-interval=1h] [join-window=1h] [segment-bytes=2000] [retention-days=2] [servers=4]
//	    Open the table. With run, start its background work. It also takes body-retention-days and shard.
//	close, crash
//	    Shut down cleanly, or cut the power.
//	append
//	    Each line is "request|response|exchange ID [user=] [team=] [namespace=] [agent=] [time=] [request=] [response=]".
//	    A line with a known ID is a redelivery, or the other event of that exchange. With user-in-body=true, only the
//	    body of the request names the user. The kind request-without-body has a body that was omitted for its size.
//	score [await] [namespaces=(a,b)] [where=(team,red)]
//	    Each line is "EXCHANGE NAME=VALUE [id=] [explanation=]". A line of append can have a request-id and a service.
//	flush, expire, merge
//	    Call Flush, ExpirePending or Compact.
//	flush-many count=16
//	    Flush so many segments, with one exchange each.
//	erase FILTER
//
// These control its surroundings:
//
//	advance duration=1h
//	    Let time pass.
//	tick duration=1h [every=1m]
//	    Let time pass, and call Tick at an interval. Unlike run, this does the background work in a fixed order.
//	set-clock (time=2027-01-01T00:00 | right)
//	    Make the wall clock jump, or undo all jumps.
//	fail op=Create [name=PART] [times=1] [after] [unsupported] [scores]
//	    Fail the calls to the bucket from now on. With after, they take effect, but their response is lost.
//	heal
//	write-file name=PATH
//	    Write the input to a file.
//	delete-file name=PATH
//	compact [name=PART]
//	    Merge blocks into one file without a day, as another engine would.
//	back-up [name=], restore [name=]
//	    Copy the volume, or replace it with that copy while the table is closed. The bucket stays.
//	lose-volume
//	    Delete the volume and the bucket's owner while the table is closed.
//	run-copy
//	    Open and close a second table on the copy, with the same bucket.
//	corrupt text=TEXT
//	    Damage the last record of the head that contains a text.
//
// These print something:
//
//	select [FILTER] [read-only]
//	scores [read-only]
//	    List the rows of the attached scores.
//	files, names, old-versions, completeness [limits] [since=], removals, latest-time
//	journal prefix=tombstones/
//	    Count the objects of the journal.
//	grep text=TEXT
//	    List the files that contain a text.
//	metrics names=(head_rows,flushes_total)
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		withSimulatedTime(t, func(t *testing.T) {
			s := &script{machine: newMachine(t), start: time.Now(), exchanges: make(map[string]exchangeSpec)}
			s.backups = t.TempDir()
			defer s.stopRun()

			datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
				s.output.Reset()
				if err := s.runCommand(t, d); err != nil {
					s.println("error:", err)
				}
				synctest.Wait()
				return s.normalize(s.output.String())
			})
		})
	})
}

type script struct {
	*machine
	start time.Time
	// skipped is the time that has passed without a sleep, and openedAt the elapsed time at the last open.
	skipped, openedAt time.Duration
	// clockError is how far the wall clock is ahead, as a time.Duration.
	clockError atomic.Int64
	registry   *prometheus.Registry
	// cancelRun is nil unless the background work is running.
	cancelRun func()

	exchanges map[string]exchangeSpec
	segments  []string
	backups   string
	output    strings.Builder
}

func (s *script) runCommand(t *testing.T, d *datadriven.TestData) error {
	ctx := t.Context()
	switch d.Cmd {
	case "open":
		return s.open(t, d)
	case "close":
		s.stopRun()
		return s.shutDown()
	case "crash":
		s.stopRun()
		s.cutPower(nil)
	case "append":
		return s.append(t, d)
	case "score":
		return s.addScores(t, d)
	case "flush":
		return s.db.Flush(ctx)
	case "merge":
		return s.db.Compact(ctx)
	case "flush-many":
		return s.flushMany(t, d)
	case "expire":
		return s.db.ExpirePending()
	case "erase":
		return s.erase(ctx, erasure.Request{Filter: s.scanFilter(t, d)})
	case "advance":
		s.advance(scanDuration(t, d, "duration"))
	case "tick":
		interval := cmp.Or(scanDuration(t, d, "every"), time.Minute)
		for range scanDuration(t, d, "duration") / interval {
			s.advance(interval)
			check(t, s.db.Tick(ctx, s.elapsed()-s.openedAt))
		}
	case "set-clock":
		s.clockError.Store(0)
		if !d.HasArg("right") {
			s.clockError.Store(int64(parseTime(t, scanString(t, d, "time")).Sub(s.now())))
		}
	case "fail":
		s.injectFailure(t, d)
	case "heal":
		s.bucket.Before(nil)
		s.bucket.After(nil)
	case "write-file":
		path := filepath.Join(s.dir, scanString(t, d, "name"))
		check(t, os.MkdirAll(filepath.Dir(path), 0o700))
		check(t, os.WriteFile(path, []byte(d.Input), 0o600))
	case "delete-file":
		check(t, os.Remove(filepath.Join(s.dir, scanString(t, d, "name"))))
	case "compact":
		compact(t, s.dir, scanString(t, d, "name"))
	case "back-up":
		copyVolume(t, s.dir, s.backupDir(t, d))
	case "restore":
		copyVolume(t, s.backupDir(t, d), s.dir)
		s.mount(s.dir)
	case "lose-volume":
		copyVolume(t, "", s.dir)
		check(t, os.Remove(filepath.Join(s.dir, objstore.OwnerName)))
		s.mount(s.dir)
	case "run-copy":
		return openTable(t, Options{Dir: s.backupDir(t, d), Bucket: s.bucket, Now: s.now}).Close()
	case "corrupt":
		s.corrupt(t, scanString(t, d, "text"))
	default:
		return s.print(t, d)
	}
	return nil
}

func (s *script) print(t *testing.T, d *datadriven.TestData) error {
	ctx := t.Context()
	switch d.Cmd {
	case "select":
		var querier table.Querier = s.db
		if d.HasArg("read-only") {
			reader, err := OpenReadOnly(s.dir, nil)
			if err != nil {
				return err
			}
			defer reader.Close()
			querier = reader
		}
		s.printRows(querier.Select(ctx, table.Query{Filter: s.scanFilter(t, d), OldestFirst: true}))
	case "scores":
		s.printScores(t, d)
	case "files":
		files := readFiles(t, s.dir, "")
		for _, name := range slices.Sorted(maps.Keys(files)) {
			s.println(name)
			s.printLines("  ", describeAll(files[name]))
		}
	case "names":
		s.printLines("", slices.Sorted(maps.Keys(readFiles(t, s.dir, ""))))
	case "old-versions":
		s.printLines("", s.versions.list())
	case "grep":
		s.printLines("", findOnDisk(t, s.dir, scanString(t, d, "text")))
	case "completeness":
		// The watermark has to pass the latest events.
		const wait = completeness.WatermarkDelay + 90*time.Second
		s.clockError.Add(int64(wait))
		defer s.clockError.Add(-int64(wait))
		summaries, err := s.db.Completeness(ctx, s.scanFilter(t, d).Since)
		for _, summary := range summaries {
			s.println(summary.Day.Format(time.DateOnly), "missing:", summary.Missing)
			if d.HasArg("limits") {
				s.println("  limit:", summary.Limit)
			}
		}
		return err
	case "removals":
		removals, err := s.db.Removals(ctx)
		for _, cause := range slices.Sorted(maps.Keys(removals)) {
			s.println(cause, removals[cause])
		}
		return err
	case "journal":
		objects, err := s.bucket.Journal().List(ctx, scanString(t, d, "prefix"))
		s.println(len(objects), "objects")
		return err
	case "latest-time":
		s.println(s.db.LatestTime().UTC().Format(time.DateOnly))
	case "metrics":
		s.printMetrics(t, d)
	default:
		t.Fatalf("%s: unknown command %s", d.Pos, d.Cmd)
	}
	return nil
}

func (s *script) backupDir(t *testing.T, d *datadriven.TestData) string {
	return filepath.Join(s.backups, scanString(t, d, "name"))
}

// advance sleeps only for background work, because datadriven logs a line for every 10 seconds of a command.
func (s *script) advance(duration time.Duration) {
	if s.cancelRun != nil {
		time.Sleep(duration)
	} else {
		s.skipped += duration
	}
}

func (s *script) elapsed() time.Duration {
	return time.Since(s.start) + s.skipped
}

func (s *script) now() time.Time {
	return noon.Add(s.elapsed() + time.Duration(s.clockError.Load()))
}

func (s *script) open(t *testing.T, d *datadriven.TestData) error {
	s.openedAt = s.elapsed()
	s.registry = prometheus.NewPedanticRegistry()
	options := Options{
		TeamBy:        scanString(t, d, "team-by"),
		FlushInterval: scanDuration(t, d, "flush-interval"),
		JoinWindow:    scanDuration(t, d, "join-window"),
		Now:           s.now,
		Registerer:    s.registry,
	}
	d.MaybeScanArgs(t, "segment-bytes", &options.SegmentBytes)
	d.MaybeScanArgs(t, "retention-days", &options.RetentionDays)
	d.MaybeScanArgs(t, "body-retention-days", &options.BodyRetentionDays)
	d.MaybeScanArgs(t, "servers", &options.Servers)
	d.MaybeScanArgs(t, "shard", &options.Shard)
	if err := s.machine.start(options); err != nil || !d.HasArg("run") {
		return err
	}

	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.db.Run(ctx)
	}()
	s.cancelRun = func() {
		cancel()
		<-done
	}
	return nil
}

func (s *script) stopRun() {
	if s.cancelRun != nil {
		s.cancelRun()
		s.cancelRun = nil
	}
}

func (s *script) append(t *testing.T, d *datadriven.TestData) error {
	for line := range strings.Lines(d.Input) {
		fields := strings.Fields(line)
		spec, isKnown := s.exchanges[fields[1]]
		if !isKnown {
			spec = s.newExchange(t, fields[1], fields[2:])
			s.exchanges[spec.id] = spec
		}
		kinds := bothKinds
		if fields[0] != "exchange" {
			kinds = []table.EventKind{table.EventKind(fields[0])}
		}
		for _, kind := range kinds {
			event := spec.event(kind, s.now())
			event.IsUnpaired = slices.Contains(fields[2:], "unpaired=true")
			if event.Kind != table.KindRequest {
				event.Exchange.ResponseSequence = int64(event.Sequence)
			}
			if err := s.db.Append(t.Context(), event); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *script) flushMany(t *testing.T, d *datadriven.TestData) error {
	var count int
	d.ScanArgs(t, "count", &count)
	for range count {
		spec := s.newExchange(t, fmt.Sprintf("x%02d", len(s.exchanges)+1), nil)
		s.exchanges[spec.id] = spec
		if err := errors.Join(spec.appendTo(t.Context(), s.db), s.db.Flush(t.Context())); err != nil {
			return err
		}
	}
	return nil
}

func (s *script) newExchange(t *testing.T, id string, attributes []string) exchangeSpec {
	values, err := url.ParseQuery(strings.Join(attributes, "&"))
	check(t, err)
	spec := numberedExchange(len(s.exchanges) + 1)
	spec.id = id
	spec.requestID = values.Get("request-id")
	spec.service = values.Get("service")
	spec.user = values.Get("user")
	spec.isUserInBody = values.Has("user-in-body")
	spec.team = values.Get("team")
	spec.namespace = cmp.Or(values.Get("namespace"), spec.namespace)
	spec.agent = cmp.Or(values.Get("agent"), spec.agent)
	spec.request = cmp.Or(values.Get("request"), spec.request)
	spec.response = cmp.Or(values.Get("response"), spec.response)
	spec.time = s.now()
	if values.Has("time") {
		spec.time = parseTime(t, values.Get("time"))
	}
	return spec
}

func (s *script) erase(ctx context.Context, request erasure.Request) error {
	result, err := s.db.Erase(ctx, request)
	s.println("exchanges:", result.Exchanges, "files:", result.Files)
	s.printLines("remains: ", result.Remains)
	for _, unreadable := range result.Unreadable {
		s.println(unreadable)
	}
	return err
}

func (s *script) injectFailure(t *testing.T, d *datadriven.TestData) {
	failingOp := objstoretest.Op(scanString(t, d, "op"))
	part := scanString(t, d, "name")
	var remaining atomic.Int64
	times := int64(1 << 30)
	d.MaybeScanArgs(t, "times", &times)
	remaining.Store(times)
	failure := table.ErrUnavailable
	if d.HasArg("unsupported") {
		failure = errors.ErrUnsupported
	}

	hook := func(op objstoretest.Op, name string) error {
		if op == failingOp && strings.Contains(name, part) && remaining.Add(-1) >= 0 {
			return failure
		}
		return nil
	}
	bucket := s.bucket
	if d.HasArg("scores") {
		bucket = bucket.Scores().(*objstoretest.FaultyBucket)
	}
	if d.HasArg("after") {
		bucket.After(hook)
	} else {
		bucket.Before(hook)
	}
}

// copyVolume replaces the files of a table that are not in its bucket. With an empty from, it only deletes them.
func copyVolume(t *testing.T, from, to string) {
	for _, name := range []string{headDirName, stateName, tombstonesName} {
		check(t, os.RemoveAll(filepath.Join(to, name)))
	}
	if from == "" {
		return
	}
	check(t, os.CopyFS(filepath.Join(to, headDirName), os.DirFS(filepath.Join(from, headDirName))))
	for _, name := range []string{stateName, tombstonesName} {
		if content, err := os.ReadFile(filepath.Join(from, name)); err == nil {
			check(t, os.WriteFile(filepath.Join(to, name), content, 0o600))
		}
	}
}

// compact merges the blocks whose names contain part.
func compact(t *testing.T, dir, part string) {
	bucket := objstore.NewDirectory(dir, fsync.None{})
	var rows rowset.Rows
	var location string
	for name, exchanges := range readFiles(t, dir, block.MonthPrefix) {
		if strings.Contains(name, part) {
			rows = append(rows, exchanges...)
			location = name
			check(t, bucket.Delete(t.Context(), objstoretest.MustFind(t, bucket, name)))
		}
	}
	compacted := block.NewCompactedName("models", time.Time{}, location)
	check(t, bucket.Create(t.Context(), compacted.String(), writeRows(rows)))
}

func (s *script) corrupt(t *testing.T, text string) {
	paths := findOnDisk(t, filepath.Join(s.dir, headDirName), text)
	if len(paths) == 0 {
		t.Fatalf("the head does not contain %q", text)
	}
	path := filepath.Join(s.dir, headDirName, paths[len(paths)-1])
	content, err := os.ReadFile(path)
	check(t, err)
	// The byte before a value is its length.
	content[bytes.LastIndex(content, []byte(text))-1] = 0x7f
	check(t, os.WriteFile(path, content, 0o600))
}

func (s *script) printRows(rows iter.Seq2[*table.Exchange, error]) {
	for x, err := range rows {
		if err != nil {
			s.println(err)
		} else {
			s.println(describe(x))
		}
	}
}

func (s *script) printMetrics(t *testing.T, d *datadriven.TestData) {
	families, err := s.registry.Gather()
	check(t, err)
	values := make(map[string]float64)
	for _, family := range families {
		metric := family.GetMetric()[0]
		values[family.GetName()] = metric.GetGauge().GetValue() + metric.GetCounter().GetValue()
	}

	var names []string
	d.ScanArgs(t, "names", &names)
	for _, name := range names {
		value, exists := values["sidenote_table_"+name]
		if !exists {
			t.Fatalf("%s: unknown metric %s", d.Pos, name)
		}
		s.println(name, value)
	}
}

func (s *script) println(values ...any) {
	fmt.Fprintln(&s.output, values...)
}

func (s *script) printLines(prefix string, lines []string) {
	for _, line := range lines {
		s.println(prefix + line)
	}
}

var (
	segmentPattern = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	// randomPattern matches the hash of a compacted file, the offset of a corrupt record, and the name of a process.
	randomPattern = regexp.MustCompile(`((?:models|\*)\.)[0-9a-f]{32}|(quarantine.S\d+-)\d+|[A-Z2-7]{26}`)
)

func (s *script) normalize(output string) string {
	output = filepath.ToSlash(strings.ReplaceAll(output, s.dir, "DIR"))
	output = segmentPattern.ReplaceAllStringFunc(output, func(id string) string {
		if !slices.Contains(s.segments, id) {
			s.segments = append(s.segments, id)
		}
		return fmt.Sprint("S", slices.Index(s.segments, id)+1)
	})
	return randomPattern.ReplaceAllString(output, "${1}${2}X")
}

func (s *script) scanFilter(t *testing.T, d *datadriven.TestData) table.Filter {
	values := make(url.Values)
	for _, arg := range d.CmdArgs {
		values[arg.Key] = arg.Vals
	}
	filter, err := table.ParseFilter(values, s.now())
	check(t, err)
	return filter
}

// scanString returns the empty string if the argument is absent.
func scanString(t *testing.T, d *datadriven.TestData, key string) (value string) {
	d.MaybeScanArgs(t, key, &value)
	return value
}

// scanDuration returns zero if the argument is absent.
func scanDuration(t *testing.T, d *datadriven.TestData, key string) time.Duration {
	duration, err := time.ParseDuration(cmp.Or(scanString(t, d, key), "0"))
	check(t, err)
	return duration
}

func parseTime(t *testing.T, text string) time.Time {
	parsed, err := time.Parse("2006-01-02T15:04", text)
	check(t, err)
	return parsed
}
