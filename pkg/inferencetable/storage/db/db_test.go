/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/ingest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func openReadOnly(t *testing.T, dir string, bucket objstore.Storage) *Reader {
	t.Helper()
	db, err := OpenReadOnly(dir, bucket)
	check(t, err)
	t.Cleanup(func() { check(t, db.Close()) })
	return db
}

func TestInvalidOptions(t *testing.T) {
	dir := t.TempDir()
	for field, options := range map[string]Options{
		"directory":      {},
		"flush interval": {Dir: dir, FlushInterval: -1},
		"join window":    {Dir: dir, JoinWindow: -1},
		"segment size":   {Dir: dir, SegmentBytes: -1},
		"retention of -": {Dir: dir, RetentionDays: -1},
		"retention of 1": {Dir: dir, RetentionDays: 1 << 30},
		"shard":          {Dir: dir, Servers: 2, Shard: 2},
		"servers":        {Dir: dir, Servers: -1},
	} {
		if _, err := Open(options); !errors.Is(err, table.ErrInvalid) || !strings.Contains(err.Error(), field) {
			t.Errorf("got error %v, want one about the %s", err, field)
		}
	}
}

func TestOtherFormatsAreRefused(t *testing.T) {
	for _, test := range []struct{ file, content, want string }{
		{"state.json", `{"owner": {}, "format_version": 2}`, "format version 2"},
		{"state.json", `{"format_version": 1`, "corrupt"},
	} {
		dir := t.TempDir()
		check(t, os.WriteFile(filepath.Join(dir, test.file), []byte(test.content), 0o600))
		_, writeErr := Open(Options{Dir: dir})
		_, readErr := OpenReadOnly(dir, nil)
		for _, err := range []error{writeErr, readErr} {
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("%s: got error %v, want %q", test.file, err, test.want)
			}
		}
		if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
			t.Errorf("%s: got the files %v, %v, want no new one", test.file, entries, err)
		}
	}
}

func TestOnlyOneWriter(t *testing.T) {
	withSimulatedTime(t, func(t *testing.T) {
		dir := t.TempDir()
		openTable(t, Options{Dir: dir})
		if _, err := Open(Options{Dir: dir}); !errors.Is(err, head.ErrLocked) {
			t.Errorf("got error %v, want %v", err, head.ErrLocked)
		}
	})
}

func TestSecondTableDoesNotOwnTheBucket(t *testing.T) {
	bucket := faultyDirectory(t.TempDir())
	check(t, openTable(t, Options{Bucket: bucket}).AcquireOwnership(t.Context()))
	if err := openTable(t, Options{Bucket: bucket}).AcquireOwnership(t.Context()); !errors.Is(err, ErrOwned) {
		t.Errorf("got error %v, want %v", err, ErrOwned)
	}
}

func TestOwnerIsDurableAfterAnInterruptedStart(t *testing.T) {
	for n, hasFailed := 1, true; hasFailed; n++ {
		m := newMachine(t)
		bucket := faultyDirectory(t.TempDir())
		acquire := func() error {
			db, err := Open(Options{Dir: m.dir, Syncer: m.syncer, Bucket: bucket})
			if err != nil {
				return err
			}
			return errors.Join(db.AcquireOwnership(t.Context()), db.Close())
		}

		m.syncer.FailAt(n)
		hasFailed = acquire() != nil
		m.syncer.FailAt(0)
		check(t, acquire())
		m.cutPower(nil)
		if err := acquire(); err != nil {
			t.Errorf("sync %d has failed: %v", n, err)
		}
	}
}

func TestReadOnly(t *testing.T) {
	ctx := t.Context()
	dir := t.TempDir()
	writer := openTable(t, Options{Dir: dir})
	check(t, numberedExchange(1).appendTo(ctx, writer))
	check(t, writer.Flush(ctx))
	check(t, numberedExchange(2).appendTo(ctx, writer))
	check(t, writer.Append(ctx, numberedExchange(3).event(table.KindRequest, noon)))
	before := readTree(t, dir)

	db := openReadOnly(t, dir, nil)
	checkRows(t, selectAll(t, db), "x000001: question / answer", "x000002: question / answer", "x000003: question / -")
	checkRows(t, selectAll(t, openReadOnly(t, "", faultyDirectory(dir))), "x000001: question / answer")

	check(t, db.Close())
	if !cmp.Equal(before, readTree(t, dir)) {
		t.Error("the directory was modified")
	}

	// A copy of the bucket is a table too.
	check(t, writer.Close())
	check(t, os.RemoveAll(filepath.Join(dir, headDirName)))
	checkRows(t, selectAll(t, openReadOnly(t, dir, nil)), "x000001: question / answer", "x000002: question / answer")
}

func TestReadOnlyWithoutATable(t *testing.T) {
	empty := t.TempDir()
	for name, test := range map[string]struct {
		dir    string
		bucket objstore.Storage
		want   error
	}{
		"empty directory":   {dir: empty, want: table.ErrNotFound},
		"missing directory": {dir: filepath.Join(empty, "missing"), want: table.ErrNotFound},
		"empty bucket":      {bucket: faultyDirectory(empty), want: table.ErrNotFound},
		"nothing":           {want: table.ErrInvalid},
	} {
		if _, err := OpenReadOnly(test.dir, test.bucket); !errors.Is(err, test.want) {
			t.Errorf("%s: got error %v, want %v", name, err, test.want)
		}
	}
	if entries, err := os.ReadDir(empty); err != nil || len(entries) > 0 {
		t.Errorf("got the files %v, %v, want none", entries, err)
	}
}

// hangingBucket never answers a write.
type hangingBucket struct {
	objstore.Storage
}

func (hangingBucket) Create(ctx context.Context, _ string, _ func(io.Writer) error) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestCloseGivesUpOnAHangingBucket(t *testing.T) {
	withSimulatedTime(t, func(t *testing.T) {
		dir := t.TempDir()
		db := openTable(t, Options{Dir: dir, Bucket: hangingBucket{faultyDirectory(dir)}, Now: atNoon})
		check(t, numberedExchange(1).appendTo(t.Context(), db))
		if err := db.Close(); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got error %v, want %v", err, context.DeadlineExceeded)
		}
		checkRows(t, selectAll(t, openReadOnly(t, dir, nil)), "x000001: question / answer")
	})
}

func TestHooks(t *testing.T) {
	ctx := t.Context()
	var committed []*table.Exchange
	db := openTable(t, Options{
		FinalizeRow: func(x *table.Exchange) { x.Request = "final" },
		OnCommit:    func(x *table.Exchange) { committed = append(committed, x) },
	})
	check(t, numberedExchange(1).appendTo(ctx, db))
	checkRows(t, committed, "x000001: final / answer")
}

func TestRegisteredModelsKeepTheirServerURLs(t *testing.T) {
	m := newMachine(t)
	check(t, m.start(Options{}))
	for _, source := range []string{"chat", "fraud"} {
		check(t, m.db.RegisterModel(table.Model{Source: source, AgentURL: "old-agent", ServerURLs: []string{"a"}}))
	}
	m.cutPower(nil)
	check(t, m.start(Options{}))
	check(t, m.db.RegisterModel(table.Model{Source: "chat", AgentURL: "agent", ServerURLs: []string{"b", "a"}}))

	want := []table.Model{
		{Source: "chat", AgentURL: "agent", ServerURLs: []string{"a", "b"}},
		{Source: "fraud", ServerURLs: []string{"a"}},
	}
	if got, err := m.db.Models(t.Context()); err != nil || !cmp.Equal(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

func TestRetentionFreesAFullDisk(t *testing.T) {
	dir := t.TempDir()
	syncer := &switchableSyncer{}
	db, err := Open(Options{Dir: dir, Syncer: syncer, Bucket: faultyDirectory(dir), RetentionDays: 1})
	check(t, err)
	defer db.Close()
	check(t, numberedExchange(1).appendTo(t.Context(), db))
	check(t, db.Flush(t.Context()))
	checkRows(t, flushedRows(t, dir), "x000001: question / answer")

	syncer.err = errors.New("no space left on device")
	if err := db.cleanUp(t.Context(), noon.AddDate(0, 0, 5)); !errors.Is(err, syncer.err) {
		t.Errorf("got error %v, want %v", err, syncer.err)
	}
	checkRows(t, flushedRows(t, dir))
}

// switchableSyncer fails to write any file while err is set.
type switchableSyncer struct {
	fsync.None
	err error
}

func (s *switchableSyncer) SyncFile(*os.File) error {
	return s.err
}

func TestHostileEventsStayReadable(t *testing.T) {
	const invalid = "caf\xe9"
	extension := func(name, value string) func(*cloudevents.Event) {
		return func(e *cloudevents.Event) { e.SetExtension(name, value) }
	}
	for name, change := range map[string]func(*cloudevents.Event){
		"content type":   func(e *cloudevents.Event) { e.SetDataContentType(`text/plain; title="` + invalid + `"`) },
		"attribute":      extension("team", invalid),
		"service":        extension("inferenceservicename", invalid),
		"namespace":      extension("namespace", "../"+strings.Repeat("ü", 300)),
		"correlation ID": extension("correlationid", invalid),
		"path":           func(e *cloudevents.Event) { e.SetSubject("/" + invalid) },
		"long path":      func(e *cloudevents.Event) { e.SetSubject("/" + strings.Repeat("ü", 1<<20)) },
		"long attribute": extension("team", strings.Repeat("x", 1<<20)),
		"many attributes": func(e *cloudevents.Event) {
			for i := range 140_000 {
				e.SetExtension(fmt.Sprint("a", i), "")
			}
		},
		"year 9999": func(e *cloudevents.Event) { e.SetTime(time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)) },
		"year 1":    func(e *cloudevents.Event) { e.SetTime(time.Date(1, 1, 1, 0, 0, 0, 1, time.UTC)) },
		"endless duration": func(e *cloudevents.Event) {
			e.SetType("io.kubeflow.serving.inference.response")
			e.SetExtension("durationms", "9223372036854775807")
		},
		"high sequence number": extension("agentsequence", "9223372036854775807"),
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			db := openTable(t, Options{Dir: dir, TeamBy: "team", Now: atNoon})
			pipeline, err := ingest.NewPipeline(ingest.PipelineOptions{TeamBy: "team"})
			check(t, err)

			event := cloudevents.New()
			event.SetID("hostile")
			event.SetSource("fraud-predictor")
			event.SetType("io.kubeflow.serving.inference.request")
			event.SetTime(noon)
			event.SetExtension("agentinstance", "other-agent")
			event.SetExtension("agentsequence", "1")
			check(t, event.SetData("text/plain", []byte("hello")))
			change(&event)
			handler := ingest.NewHandler(ingest.Options{Appender: db, Pipeline: pipeline, Now: atNoon})
			check(t, handler.Ingest(t.Context(), &event))
			check(t, numberedExchange(1).appendTo(t.Context(), db))

			checkBoth := func(where string, querier table.Querier) {
				filter := table.Filter{Since: noon.Add(-time.Hour), Until: noon.Add(time.Hour)}
				rows, err := collect(querier.Select(t.Context(), table.Query{Filter: filter}))
				if err != nil || len(rows) != 2 {
					t.Errorf("%s: got %d rows, %v, want 2", where, len(rows), err)
				}
			}
			checkBoth("pending", db)
			check(t, db.ExpirePending())
			checkBoth("replayed from the log", openReadOnly(t, dir, nil))
			check(t, db.Close())
			checkBoth("flushed", openReadOnly(t, "", faultyDirectory(dir)))
		})
	}
}
