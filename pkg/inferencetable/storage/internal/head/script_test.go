/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync/fsynctest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// TestScripts runs the files in testdata/scripts. The clock starts at noon. The commands are:
//
//	init [segment-bytes=N] [max-pending=N]   open a new head, optionally with team-by=ATTRIBUTE
//	append                                   append one event per line (see newEvent), and print the calls of OnCommit
//	advance by=DURATION                      move the clock
//	expire                                   expire what has been pending for an hour, or arrived in the future
//	expire-duplicates, expire-agents         forget what is old by the clock
//	expire-quarantine age=DURATION           delete older quarantined data
//	cut                                      close the open segment
//	flush                                    print and remove the closed segments
//	erase user=ID                            erase pending events
//	restart, crash                           reopen the head, after Close or after a power failure
//	fail-sync                                make the next fsync fail
//	corrupt text=TEXT                        flip a bit in the log
//	show [read-only]                         print a snapshot
//	files [containing=TEXT]                  list the files
//	stats
//	completeness                             print the summaries once the watermark has passed the clock
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		s := new(script)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s.output.Reset()
			s.printError(s.run(t, d))
			output := strings.ReplaceAll(s.output.String(), s.options.Dir+string(filepath.Separator), "")
			return cmp.Or(segmentIDPattern.ReplaceAllString(filepath.ToSlash(output), "ID"), "ok")
		})
	})
}

var segmentIDPattern = regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}(-\d+)?`)

type script struct {
	head      *head.Head
	options   head.Options
	simulator *fsynctest.Syncer
	now       time.Time
	output    strings.Builder
}

func (s *script) printf(format string, args ...any) {
	fmt.Fprintf(&s.output, format+"\n", args...)
}

func (s *script) printError(err error) {
	if err != nil {
		s.printf("error: %v", err)
	}
}

func (s *script) run(t *testing.T, d *datadriven.TestData) error {
	var text string
	var duration time.Duration
	switch d.Cmd {
	case "init":
		s.init(t, d)
	case "append":
		for line := range strings.Lines(d.Input) {
			s.printError(s.head.Append(t.Context(), newEvent(line, s.now)))
		}
	case "advance":
		d.ScanArgs(t, "by", &duration)
		s.now = s.now.Add(duration)
	case "expire":
		return s.head.ExpirePending(s.now.Add(-time.Hour), s.now)
	case "expire-duplicates":
		return s.head.ExpireDuplicates(s.now)
	case "expire-agents":
		return errors.Join(s.head.ForgetSequences(s.now), s.head.ForgetLostRows(s.now))
	case "expire-quarantine":
		d.ScanArgs(t, "age", &duration)
		return s.head.ExpireQuarantine(time.Now().Add(-duration))
	case "cut":
		return s.head.CutSegment()
	case "flush":
		return s.flush(t)
	case "erase":
		d.ScanArgs(t, "user", &text)
		erased, err := s.head.ErasePending(matchUser(t, text))
		s.printf("erased %d", erased)
		return err
	case "restart":
		check(t, s.head.Close())
		s.head = openHead(t, s.options)
	case "crash":
		s.open(t, s.simulator.Crash())
	case "fail-sync":
		s.simulator.FailAt(1)
	case "corrupt":
		d.ScanArgs(t, "text", &text)
		corruptText(t, s.options.Dir, text)
	case "show":
		s.show(t, d.HasArg("read-only"))
	case "files":
		d.MaybeScanArgs(t, "containing", &text)
		s.listFiles(t, text)
	case "stats":
		s.printStats()
	case "completeness":
		s.printf("%s", cmp.Or(strings.Join(summaries(t, s.head, s.now.Add(completeness.WatermarkDelay+90*time.Second)), "\n"), "none"))
	default:
		d.Fatalf(t, "unknown command %q", d.Cmd)
	}
	return nil
}

func (s *script) init(t *testing.T, d *datadriven.TestData) {
	s.now = noon
	s.options = head.Options{
		Now:      func() time.Time { return s.now },
		OnCommit: func(x *table.Exchange) { s.printf("commit %s", x.CorrelationID) },
		OnCut:    func() { s.printf("segment closed") },
		// Each call leaves a mark.
		FinalizeRow: func(x *table.Exchange) { x.Outcome += "*" },
	}
	d.MaybeScanArgs(t, "segment-bytes", &s.options.SegmentBytes)
	d.MaybeScanArgs(t, "max-pending", &s.options.MaxPending)
	d.MaybeScanArgs(t, "team-by", &s.options.TeamBy)
	s.open(t, t.TempDir())
}

func (s *script) open(t *testing.T, root string) {
	s.simulator = newSimulator(t, root)
	s.options.Syncer = s.simulator
	s.options.Dir = filepath.Join(root, "head")
	s.head = openHead(t, s.options)
}

func (s *script) flush(t *testing.T) error {
	for _, id := range s.head.ClosedSegments() {
		s.printRows(t, "flushed", takeSnapshot(t, s.head).Segment(id))
		if err := s.head.RemoveSegment(id); err != nil {
			return err
		}
	}
	return nil
}

func (s *script) show(t *testing.T, isReadOnly bool) {
	h := s.head
	if isReadOnly {
		h = openHead(t, head.Options{Dir: s.options.Dir, ReadOnly: true})
	}
	snapshot := takeSnapshot(t, h)
	for i, rows := range snapshot.Segments {
		s.printRows(t, map[bool]string{true: "closed", false: "open"}[i < len(snapshot.Segments)-1], rows)
	}
	s.printRows(t, "pending", snapshot.Pending)
	for _, unreadable := range snapshot.Unreadable {
		s.printf("unreadable: %s", unreadable.File)
	}
	if s.output.Len() == 0 {
		s.printf("empty")
	}
}

func (s *script) printRows(t *testing.T, label string, set *head.RowSet) {
	rows, err := set.Read(t.Context(), rowset.AllRows(set), table.AllColumns)
	s.printError(err)
	for _, x := range rows {
		if !set.TimeRange.Contains(table.TimeRange{Min: x.Time, Max: x.Time}) {
			t.Errorf("%s is outside the time range of its row set", x.CorrelationID)
		}
		line := label + ": " + x.CorrelationID + x.Outcome
		if offset := x.Time.Time().Sub(noon); offset != 0 {
			line += " at=" + offset.String()
		}
		for name := range strings.FieldsSeq("request request_omitted response response_omitted user_id model") {
			if value, isSet := table.MustColumn(name).Get(x); isSet {
				line += " " + name + "=" + value.Text
			}
		}
		if x.HasFailed() {
			line += " failed"
		}
		if team := x.Metadata["team"]; team != "" {
			line += " team=" + team
		}
		s.printf("%s", line)
	}
}

func (s *script) listFiles(t *testing.T, containing string) {
	files := readFiles(t, s.options.Dir)
	for _, path := range slices.Sorted(maps.Keys(files)) {
		if bytes.Contains(files[path], []byte(containing)) {
			s.printf("%s", path)
		}
	}
	if s.output.Len() == 0 {
		s.printf("none")
	}
}

func (s *script) printStats() {
	stats := s.head.Stats()
	s.printf("rows=%d pending=%d closed=%d", stats.UnflushedRows, stats.PendingEvents, len(s.head.ClosedSegments()))
	s.printf("%+v", stats.Counters)
	if !stats.OldestUnflushed.IsZero() {
		s.printf("oldest row: %s ago", s.now.Sub(stats.OldestUnflushed))
	}
}
