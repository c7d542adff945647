/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/parquet-go/parquet-go"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// row is what a reader of the files finds.
type row struct {
	Time             time.Time         `parquet:"time"`
	DurationMS       *int64            `parquet:"duration_ms"`
	Status           *int64            `parquet:"status"`
	Failed           *bool             `parquet:"failed"`
	Path             *string           `parquet:"path"`
	Namespace        *string           `parquet:"namespace"`
	Service          *string           `parquet:"service"`
	Metadata         map[string]string `parquet:"metadata"`
	Model            *string           `parquet:"model"`
	InputTokens      *int64            `parquet:"input_tokens"`
	Request          *string           `parquet:"request"`
	RequestBinary    *[]byte           `parquet:"request_binary"`
	RequestBytes     *int64            `parquet:"request_bytes"`
	RequestOmitted   *string           `parquet:"request_omitted"`
	Response         *string           `parquet:"response"`
	ResponseBytes    *int64            `parquet:"response_bytes"`
	CorrelationID    *string           `parquet:"correlation_id"`
	Agent            *string           `parquet:"agent"`
	RequestSequence  *int64            `parquet:"request_sequence"`
	ResponseSequence *int64            `parquet:"response_sequence"`
}

// rowsIn reads all files of a folder.
func rowsIn(t *testing.T, dir string) (rows []row) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".parquet") {
			return err
		}
		some, err := parquet.ReadFile[row](path)
		rows = append(rows, some...)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.SortFunc(rows, func(a, b row) int { return a.Time.Compare(b.Time) })
	return rows
}

// requireRows returns the rows in the Parquet files, and fails unless there are as many as wanted.
func requireRows(t *testing.T, dir string, want int) []row {
	t.Helper()
	rows := rowsIn(t, dir)
	if len(rows) != want {
		t.Fatalf("got %d rows in the files, want %d", len(rows), want)
	}
	return rows
}

// requireFlushed fails if no row has reached a Parquet file.
func requireFlushed(t *testing.T, dir string) {
	t.Helper()
	if len(rowsIn(t, dir)) == 0 {
		t.Fatal("no rows were flushed")
	}
}

// clock is the time in a test.
type clock struct{ time.Time }

func (c *clock) now() time.Time { return c.Time }

var noon = time.Date(2026, 12, 21, 12, 0, 0, 0, time.UTC)

// open opens a table whose clock stands at noon.
func open(t testing.TB, change func(*table.Options)) (*table.Table, *clock) {
	t.Helper()
	c := &clock{noon}
	o := table.Options{
		Dir: t.TempDir(), JoinWithin: table.DefaultJoinWithin, FlushInterval: table.DefaultFlushInterval, FileBytes: table.DefaultFileBytes,
		Now: c.now, Logger: zap.NewNop(),
	}
	o.Files = table.Directory(o.Dir)
	if change != nil {
		change(&o)
	}
	opened, err := table.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { opened.Close() })
	return opened, c
}

// event returns an event of exchange number n, as the agent makes it.
func event(kind string, n int, at time.Time, data string, attributes ...string) *cloudevents.Event {
	e := cloudevents.New()
	id := fmt.Sprintf("00000000-0000-4000-8000-%012d", n)
	e.SetID(id + "-" + kind)
	e.SetSource("fraud-predictor")
	e.SetType("io.kubeflow.serving.inference." + kind)
	e.SetSubject("/v1/models/fraud:predict")
	e.SetTime(at)
	e.SetExtension("correlationid", id)
	e.SetExtension("inferenceservicename", "fraud")
	e.SetExtension("namespace", "models")
	e.SetExtension("agentinstance", "agent-1")
	sequence := 2 * n
	if kind == "request" {
		sequence--
	} else if kind != "report" {
		e.SetExtension("statuscode", "200")
		e.SetExtension("durationms", "100")
	}
	e.SetExtension("agentsequence", fmt.Sprintf("%012d", sequence))
	e.SetExtension("team", "risk")
	if data != "" {
		_ = e.SetData("application/json", []byte(data))
	}
	for pair := range slices.Chunk(attributes, 2) {
		e.SetExtension(pair[0], pair[1])
	}
	return &e
}

func add(t *testing.T, to *table.Table, events ...*cloudevents.Event) {
	t.Helper()
	for _, e := range events {
		if err := to.Add(e); err != nil {
			t.Fatal(err)
		}
	}
}

func write(t *testing.T, to *table.Table) {
	t.Helper()
	if err := to.Write(t.Context(), true); err != nil {
		t.Fatal(err)
	}
}

// pass has a table look at its clock, which it believes at the second time.
func pass(t *testing.T, to *table.Table) error {
	t.Helper()
	return errors.Join(to.Write(t.Context(), false), to.Write(t.Context(), false))
}

func text[T any](value *T) string {
	if value == nil {
		return "NULL"
	}
	return fmt.Sprint(*value)
}

func TestAnExchangeIsOneRow(t *testing.T) {
	request := event("request", 1, noon, `{"instances":[1]}`)
	response := event("response", 1, noon.Add(100*time.Millisecond), `{"predictions":[2]}`)
	for name, events := range map[string][]*cloudevents.Event{
		"in order":     {request, response},
		"out of order": {response, request},
		"twice":        {request, request, response, response, request},
	} {
		t.Run(name, func(t *testing.T) {
			to, _ := open(t, nil)
			add(t, to, events...)
			write(t, to)
			rows := rowsIn(t, to.Dir)
			if len(rows) != 1 {
				t.Fatalf("%d rows", len(rows))
			}
			r := rows[0]
			got := []string{
				r.Time.UTC().Format(time.RFC3339), text(r.DurationMS), text(r.Status), text(r.Failed), text(r.Service), r.Metadata["team"],
				text(r.Request), text(r.Response), text(r.RequestSequence), text(r.ResponseSequence), text(r.RequestOmitted), text(r.Model),
			}
			want := []string{
				"2026-12-21T12:00:00Z", "100", "200", "false", "fraud", "risk",
				`{"instances":[1]}`, `{"predictions":[2]}`, "1", "2", "NULL", "fraud",
			}
			if !slices.Equal(got, want) {
				t.Errorf("got  %q\nwant %q", got, want)
			}
		})
	}
}

func TestBodies(t *testing.T) {
	to, _ := open(t, nil)
	empty := event("request", 1, noon, "")
	omitted := event("request", 2, noon.Add(1), "", "omitted", "size")
	binary := event("request", 3, noon.Add(2), "")
	_ = binary.SetData("application/octet-stream", []byte{0xff, 0x00})
	add(t, to, empty, omitted, binary)
	write(t, to)
	want := []string{"NULL NULL 0 NULL", "NULL NULL NULL size", "NULL [255 0] 2 NULL"}
	for i, r := range requireRows(t, to.Dir, len(want)) {
		if got := strings.Join([]string{text(r.Request), text(r.RequestBinary), text(r.RequestBytes), text(r.RequestOmitted)}, " "); got != want[i] {
			t.Errorf("row %d: got %s, want %s", i, got, want[i])
		}
	}
}

// TestALongBodyIsInAFileOnce: it isn't also a statistic.
func TestALongBodyIsInAFileOnce(t *testing.T) {
	to, _ := open(t, nil)
	body := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(body)
	add(t, to, event("request", 1, noon, base64.StdEncoding.EncodeToString(body)))
	write(t, to)
	files, err := to.Files.List(t.Context(), "day=")
	if err != nil || len(files) != 1 {
		t.Fatalf("%v, %v", files, err)
	}
	if _, size, err := to.Files.Open(t.Context(), files[0].Name); err != nil || size > 2*int64(len(body)) {
		t.Errorf("%d bytes, %v", size, err)
	}
}

// TestEveryValueIsWithinItsBounds, or ClickHouse doesn't find it.
func TestEveryValueIsWithinItsBounds(t *testing.T) {
	to, _ := open(t, nil)
	image := event("request", 2, noon.Add(1), "")
	_ = image.SetData("image/jpeg", []byte("\xff\xd8\xff\xe0"))
	add(t, to, event("request", 1, noon, `["Grüße"]`), event("response", 1, noon, `["你好 🎉"]`), image)
	write(t, to)
	files, err := to.Files.List(t.Context(), "day=")
	if err != nil || len(files) != 1 {
		t.Fatalf("%v, %v", files, err)
	}
	content, size, err := to.Files.Open(t.Context(), files[0].Name)
	if err != nil {
		t.Fatal(err)
	}
	file, err := parquet.OpenFile(content, size)
	if err != nil {
		t.Fatal(err)
	}
	for i, column := range file.RowGroups()[0].ColumnChunks() {
		index, err := column.ColumnIndex()
		if err != nil {
			t.Fatal(err)
		}
		page, err := column.Pages().ReadPage()
		if err != nil {
			t.Fatal(err)
		}
		values := make([]parquet.Value, page.NumValues())
		if n, _ := page.Values().ReadValues(values); n != len(values) {
			t.Fatalf("%d of %d values", n, len(values))
		}
		for _, value := range values {
			if compare := column.Type().Compare; !value.IsNull() && (compare(value, index.MinValue(0)) < 0 || compare(value, index.MaxValue(0)) > 0) {
				t.Errorf("%v: %v isn't between %v and %v", file.Schema().Columns()[i], value, index.MinValue(0), index.MaxValue(0))
			}
		}
	}
}

// TestEqualMetadataAreEqualLists, because readers compare them as lists.
func TestEqualMetadataAreEqualLists(t *testing.T) {
	to, _ := open(t, nil)
	for n := range 9 {
		add(t, to, event("request", n+1, noon, "[]", "region", "eu", "project", "letters", "stage", "test"))
	}
	write(t, to)
	files, err := to.Files.List(t.Context(), "day=")
	if err != nil || len(files) != 1 {
		t.Fatalf("%v, %v", files, err)
	}
	type entry struct {
		Key   string `parquet:"key"`
		Value string `parquet:"value"`
	}
	type listed struct {
		Metadata struct {
			Entries []entry `parquet:"key_value"`
		} `parquet:"metadata"`
	}
	rows, err := parquet.ReadFile[listed](filepath.Join(to.Dir, files[0].Name))
	if err != nil || len(rows) != 9 {
		t.Fatalf("%d rows, %v", len(rows), err)
	}
	for _, r := range rows {
		if want := []entry{{"project", "letters"}, {"region", "eu"}, {"stage", "test"}, {"team", "risk"}}; !slices.Equal(r.Metadata.Entries, want) {
			t.Errorf("got %v, want %v", r.Metadata.Entries, want)
		}
	}
}

// TestAResponseAfterAnHourIsARowOfItsOwn, with the same correlation id.
func TestAResponseAfterAnHourIsARowOfItsOwn(t *testing.T) {
	for wait, rows := range map[time.Duration]int{59 * time.Minute: 1, 61 * time.Minute: 2} {
		to, clock := open(t, nil)
		add(t, to, event("request", 1, noon, "{}"))
		clock.Time = noon.Add(wait)
		if err := pass(t, to); err != nil {
			t.Fatal(err)
		}
		add(t, to, event("response", 1, noon.Add(time.Second), "{}"))
		write(t, to)
		got := rowsIn(t, to.Dir)
		if len(got) != rows || *got[0].CorrelationID != *got[len(got)-1].CorrelationID {
			t.Errorf("after %s: %d rows, want %d", wait, len(got), rows)
		}
	}
}

// TestKServe: its logger gives both events one id and neither a status nor a number, and its annotations
// are JSON in one attribute.
func TestKServe(t *testing.T) {
	to, _ := open(t, nil)
	server := httptest.NewServer(to.Receiver())
	defer server.Close()
	for range 2 { // A Broker may send an event again.
		for _, kind := range []string{"request", "response"} {
			e := cloudevents.New()
			e.SetID("b1c6")
			e.SetSource("http://localhost:9081/")
			e.SetType("org.kubeflow.serving.inference." + kind)
			e.SetTime(noon)
			for name, value := range map[string]string{
				"inferenceservicename": "iris", "namespace": "models", "component": "predictor", "endpoint": "",
				"metadata": "{}", "annotations": `{"team":"risk"}`,
			} {
				e.SetExtension(name, value)
			}
			_ = e.SetData("application/json", []byte(`{"`+kind+`":1}`))
			if status := post(t, server.URL, &e); status != 200 {
				t.Fatalf("status %d", status)
			}
		}
	}
	write(t, to)
	rows := rowsIn(t, to.Dir)
	if len(rows) != 1 || text(rows[0].Request)+text(rows[0].Response) != `{"request":1}{"response":1}` || rows[0].Metadata["team"] != "risk" ||
		text(rows[0].Status) != "NULL" || text(rows[0].Agent) != "NULL" {
		t.Errorf("%+v", rows)
	}
}

// TestRefusedEventsAreCounted, here because the store is closed.
func TestRefusedEventsAreCounted(t *testing.T) {
	to, _ := open(t, nil)
	server := httptest.NewServer(to.Receiver())
	defer server.Close()
	for n, want := range []int{200, 503, 503} {
		if status := post(t, server.URL, event("request", n+1, noon, "{}")); status != want {
			t.Errorf("status %d, want %d", status, want)
		}
		to.Close()
	}
	page := httptest.NewRecorder()
	to.Metrics(page, nil)
	if metrics := page.Body.String(); !strings.Contains(metrics, "\nsidenote_table_events_rejected_total 2\n") {
		t.Error(metrics)
	}
}

// flaky is a bucket that is away now and then. While it writes, other things happen.
type flaky struct {
	table.Directory
	away      bool
	meanwhile func()
}

func (f *flaky) Write(ctx context.Context, file table.File, write func(io.Writer) error) error {
	if f.away {
		return errors.Join(write(io.Discard), errors.New("the bucket is away"))
	}
	if f.meanwhile != nil {
		defer f.meanwhile()
	}
	return f.Directory.Write(ctx, file, write)
}

// TestABucketThatIsAway gets everything later, once.
func TestABucketThatIsAway(t *testing.T) {
	files := &flaky{Directory: table.Directory(t.TempDir())}
	to, clock := open(t, func(o *table.Options) { o.Files, o.FileBytes = files, 2000 })
	const exchanges = 50
	for n := range exchanges {
		files.away = n%3 != 0
		add(t, to, event("request", n+1, clock.Time, "{}"), event("response", n+1, clock.Time, "{}"))
		clock.Time = clock.Add(40 * time.Minute)
		if err := pass(t, to); (err != nil) && !files.away {
			t.Fatal(err)
		}
	}
	files.away = false
	write(t, to)
	expectOnce(t, rowsIn(t, string(files.Directory)), exchanges)
}

// TestEventsOfYesterday come while the file of yesterday is written for the last time.
func TestEventsOfYesterday(t *testing.T) {
	files := &flaky{Directory: table.Directory(t.TempDir())}
	to, clock := open(t, func(o *table.Options) { o.Files = files })
	exchanges := 0
	exchange := func() {
		exchanges++
		add(t, to, event("request", exchanges, noon, "{}"), event("response", exchanges, noon, "{}"))
	}
	exchange()
	files.meanwhile = exchange
	clock.Time = noon.AddDate(0, 0, 1)
	for range 4 {
		clock.Time = clock.Add(2 * time.Hour)
		if err := pass(t, to); err != nil {
			t.Fatal(err)
		}
	}
	files.meanwhile = nil
	write(t, to)
	expectOnce(t, rowsIn(t, string(files.Directory)), exchanges)
}

// expectOnce expects each exchange from 1 on once, with both sides.
func expectOnce(t *testing.T, rows []row, exchanges int) {
	t.Helper()
	seen := make(map[string]int)
	for _, r := range rows {
		seen[*r.CorrelationID]++
		if r.RequestSequence == nil || r.ResponseSequence == nil {
			t.Errorf("half an exchange: %s", *r.CorrelationID)
		}
	}
	for n := 1; n <= exchanges; n++ {
		if id := fmt.Sprintf("00000000-0000-4000-8000-%012d", n); seen[id] != 1 {
			t.Errorf("exchange %d is there %d times", n, seen[id])
		}
	}
	if len(seen) != exchanges {
		t.Errorf("%d exchanges, want %d", len(seen), exchanges)
	}
}
