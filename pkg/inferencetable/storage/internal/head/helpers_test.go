/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head_test

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync/fsynctest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

var noon = time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openHead defaults to a new directory, and to no fsync.
func openHead(t testing.TB, options head.Options) *head.Head {
	t.Helper()
	if options.Dir == "" {
		options.Dir = t.TempDir()
	}
	if options.Syncer == nil {
		options.Syncer = fsync.None{}
	}
	h, err := head.Open(options)
	check(t, err)
	t.Cleanup(func() { _ = h.Close() })
	return h
}

func newSimulator(t testing.TB, root string) *fsynctest.Syncer {
	simulator := fsynctest.New(t, root)
	simulator.AlwaysDurable("checkpoint.db")
	return simulator
}

// newEvent parses "KIND CORRELATION_ID [OPTION=VALUE...]". An event with a sequence number is from agent "a" unless it
// names another. Its body is KIND-CORRELATION_ID, unless it has the option body or omitted.
func newEvent(line string, now time.Time) *table.Event {
	fields := strings.Fields(line)
	kind, correlationID := fields[0], fields[1]
	options := make(map[string]string)
	for _, field := range fields[2:] {
		name, value, _ := strings.Cut(field, "=")
		options[name] = value
	}
	body, hasBody := options["body"]
	if !hasBody && options["omitted"] == "" {
		body = kind + "-" + correlationID
	}
	var bodyBytes *int64
	if options["omitted"] == "" {
		bodyBytes = new(int64(len(body)))
	}
	offset, _ := time.ParseDuration(options["at"])
	sequence, _ := strconv.ParseUint(options["seq"], 10, 64)

	event := &table.Event{
		Kind:       table.EventKind(kind),
		ID:         table.NewDigest(kind, correlationID, options["id"]),
		Sequence:   sequence,
		Time:       noon.Add(offset),
		ReceivedAt: now,
		IsFinal:    options["final"] == "true",
		IsUnpaired: options["unpaired"] == "true",
	}
	x := &event.Exchange
	x.Time = table.NewTimestamp(event.Time)
	x.Namespace = cmp.Or(options["namespace"], "models")
	x.Service = cmp.Or(options["service"], "fraud")
	x.CorrelationID = correlationID
	x.UserID = options["user"]
	x.Model = options["model"]
	x.Unsplit = options["unsplit"]
	if team := options["team"]; team != "" {
		x.Metadata = map[string]string{"team": team}
	}
	if sequence > 0 {
		x.AgentInstance = cmp.Or(options["agent"], "a")
	}
	switch event.Kind {
	case table.KindRequest:
		x.Request = body
		x.RequestOmitted = options["omitted"]
		x.RequestBytes = bodyBytes
		x.RequestSequence = int64(sequence)
		x.Method = options["method"]
	case table.KindResponse, table.KindFailure:
		x.Response = body
		x.ResponseOmitted = options["omitted"]
		x.ResponseBytes = bodyBytes
		x.ResponseSequence = int64(sequence)
		x.Failed = new(event.Kind == table.KindFailure)
	case table.KindReport:
		event.ReportsUnsplit, x.Unsplit = x.Unsplit != "", ""
		event.RequestsWhileOff, _ = strconv.ParseUint(options["off"], 10, 64)
	}
	return event
}

// exchangeEvents returns the request and the response of the nth exchange of agent "a", counted from 1.
func exchangeEvents(n int) []string {
	return []string{fmt.Sprintf("request c%d seq=%d", n, 2*n-1), fmt.Sprintf("response c%d seq=%d", n, 2*n)}
}

func appendEvents(t testing.TB, h *head.Head, lines ...string) {
	t.Helper()
	for _, line := range lines {
		check(t, h.Append(t.Context(), newEvent(line, noon)))
	}
}

func takeSnapshot(t testing.TB, h *head.Head) *head.Snapshot {
	t.Helper()
	snapshot, err := h.Snapshot()
	check(t, err)
	t.Cleanup(snapshot.Release)
	return snapshot
}

func readRows(t testing.TB, sets ...*head.RowSet) []*table.Exchange {
	t.Helper()
	var rows []*table.Exchange
	for _, set := range sets {
		some, err := set.Read(t.Context(), rowset.AllRows(set), table.AllColumns)
		check(t, err)
		rows = append(rows, some...)
	}
	return rows
}

// readAll returns the rows and then the pending events. It fails if anything is unreadable.
func readAll(t testing.TB, h *head.Head) []*table.Exchange {
	t.Helper()
	snapshot := takeSnapshot(t, h)
	defer snapshot.Release()
	if len(snapshot.Unreadable) > 0 {
		t.Fatalf("got unreadable data: %v", snapshot.Unreadable)
	}
	return append(readRows(t, snapshot.Segments...), readRows(t, snapshot.Pending)...)
}

func matchUser(t testing.TB, user string) func(*table.Exchange) bool {
	t.Helper()
	matcher, err := rowfilter.Compile(table.Filter{Where: map[string][]string{"user_id": {user}}})
	check(t, err)
	return matcher.Matches
}

// requireEachOnce fails unless the rows are the exchanges 1 to count of exchangeEvents, each with both events.
func requireEachOnce(t testing.TB, rows []*table.Exchange, count int) {
	t.Helper()
	if len(rows) != count {
		t.Fatalf("got %d rows, want %d", len(rows), count)
	}
	seen := make(map[string]bool)
	for _, x := range rows {
		seen[x.Request+" "+x.Response] = true
	}
	for n := 1; n <= count; n++ {
		if !seen[fmt.Sprintf("request-c%d response-c%d", n, n)] {
			t.Fatalf("exchange %d is missing or incomplete", n)
		}
	}
}

// readFiles returns the content of all files under a directory, by their paths.
func readFiles(t testing.TB, dir string) map[string][]byte {
	t.Helper()
	files := make(map[string][]byte)
	check(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[path], err = os.ReadFile(path)
		}
		return err
	}))
	return files
}

func segmentPaths(t testing.TB, dir string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "0*"))
	check(t, err)
	return paths
}

// corruptText flips a bit in the last occurrence of a text in the log.
func corruptText(t testing.TB, dir, text string) {
	t.Helper()
	paths := segmentPaths(t, dir)
	for i := len(paths) - 1; i >= 0; i-- {
		content, err := os.ReadFile(paths[i])
		check(t, err)
		if index := bytes.LastIndex(content, []byte(text)); index >= 0 {
			content[index] ^= 0x20
			check(t, os.WriteFile(paths[i], content, 0o600))
			return
		}
	}
	t.Fatalf("the log does not contain %q", text)
}
