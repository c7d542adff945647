/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package bucket_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/parquet-go/parquet-go"
	"github.com/spf13/cobra"
	"go.uber.org/zap"
	_ "gocloud.dev/blob/s3blob" // s3://

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/bucket"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/command"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/server"
)

// TestMain is the command itself in a process that a test starts.
func TestMain(m *testing.M) {
	if os.Getenv("SIDENOTE_TEST_TABLE") != "" {
		command := server.Command(bucket.Open, nil)
		command.SilenceUsage = true
		if command.Execute() != nil {
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// s3 is a server of S3 that is away now and then.
type s3 struct {
	*s3mem.Backend
	url      string
	away     atomic.Bool
	lock     atomic.Bool
	requests atomic.Int64
}

func startS3(t *testing.T) *s3 {
	t.Helper()
	// With these the client looks for credentials nowhere else.
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	s := &s3{Backend: s3mem.New()}
	if err := s.CreateBucket("exchanges"); err != nil {
		t.Fatal(err)
	}
	handler := gofakes3.New(s.Backend).Server()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.away.Load() {
			panic(http.ErrAbortHandler)
		}
		if s.lock.Load() && lockedUntil(w, r) {
			return
		}
		s.requests.Add(1)
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	s.url = "s3://exchanges?region=eu-central-1&use_path_style=true&endpoint=" + server.URL
	return s
}

// rows counts the rows of the files in the bucket, by correlation id.
func (s *s3) rows(t *testing.T) map[string]int {
	t.Helper()
	rows := make(map[string]int)
	list, err := s.ListBucket("exchanges", &gofakes3.Prefix{HasPrefix: true, Prefix: "day="}, gofakes3.ListBucketPage{})
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range list.Contents {
		object, err := s.GetObject("exchanges", entry.Key, nil)
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(object.Contents)
		if err != nil {
			t.Fatal(err)
		}
		found, err := parquet.Read[struct {
			ID string `parquet:"correlation_id"`
		}](bytes.NewReader(content), int64(len(content)))
		if err != nil {
			t.Fatal(err)
		}
		for _, row := range found {
			rows[row.ID]++
		}
	}
	return rows
}

// process is the command. Its log tells where it listens.
type process struct {
	*exec.Cmd
	events, page string
	// failed gets a value when a file couldn't be written.
	failed chan struct{}
}

func start(t *testing.T, dir, bucket string) *process {
	t.Helper()
	p := &process{Cmd: exec.Command(os.Args[0], "--dir", dir, "--bucket", bucket, "--flush-interval=20ms", "--listen=127.0.0.1:0", "--ui-address=127.0.0.1:0", "--ui-token=false")}
	p.Env = append(os.Environ(), "SIDENOTE_TEST_TABLE=1")
	log, err := p.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.kill)
	lines := bufio.NewScanner(log)
	for _, address := range []*string{&p.events, &p.page} {
		var line struct{ Address string }
		if !lines.Scan() || json.Unmarshal(lines.Bytes(), &line) != nil || line.Address == "" {
			t.Fatalf("the command says %q", lines.Text())
		}
		*address = "http://" + line.Address
	}
	p.failed = make(chan struct{}, 1)
	go func() {
		for lines.Scan() {
			if strings.Contains(lines.Text(), "failed to write Parquet files") {
				select {
				case p.failed <- struct{}{}:
				default:
				}
			}
		}
	}()
	return p
}

func (p *process) kill() {
	_ = p.Process.Kill()
	_ = p.Wait()
}

// TestBucket: a table is killed again and again, and its bucket is away now and then. In the end the bucket has
// each exchange once, and the page finds them there.
func TestBucket(t *testing.T) {
	s, dir := startS3(t), t.TempDir()
	p := start(t, dir, s.url)
	var events atomic.Value
	events.Store(p.events)
	var begun atomic.Int64
	var stopped atomic.Bool
	var senders sync.WaitGroup
	for range 16 {
		senders.Go(func() {
			for !stopped.Load() {
				n := begun.Add(1)
				for sequence, kind := range []string{"request", "response"} {
					for !post(t, events.Load().(string), event(kind, n, 2*n-1+int64(sequence))) {
						time.Sleep(time.Millisecond)
					}
				}
			}
		})
	}
	for round := range 12 {
		s.away.Store(round%3 == 1)
		time.Sleep(rand.N(500 * time.Millisecond))
		p.kill()
		p = start(t, dir, s.url)
		events.Store(p.events)
	}
	s.away.Store(true)
	stopped.Store(true)
	senders.Wait()
	for range 2 { // The first one may be from before.
		<-p.failed
	}
	s.away.Store(false)

	exchanges := int(begun.Load())
	for len(s.rows(t)) < exchanges {
		time.Sleep(100 * time.Millisecond)
	}
	found := lines(t, p.page+"/exchanges.jsonl?team=risk")
	for id, times := range s.rows(t) {
		if times != 1 || found[id] != 1 {
			t.Errorf("%s is in the bucket %d times, and the page has it %d times", id, times, found[id])
		}
	}
	t.Logf("%d exchanges", exchanges)
}

// TestRequests: each request takes some 30 ms, so a query that reads every file asks three times for each at
// most: for its size, its end, and the columns of the filter.
func TestRequests(t *testing.T) {
	s := startS3(t)
	files, err := bucket.Open(t.Context(), s.url)
	if err != nil {
		t.Fatal(err)
	}
	const count = 50
	random := rand.NewChaCha8([32]byte{})
	for n := range count {
		at := time.Date(2026, 12, 1+n%5, n/5, 0, 0, 0, time.UTC)
		name := fmt.Sprintf("%s/default.my-model.%d.parquet", at.Format("day=2006-01-02"), n)
		if err := files.Write(t.Context(), table.File{Name: name}, func(to io.Writer) error {
			return table.WriteParquet(to, func(yield func(*table.Exchange, error) bool) {
				// The body fills several blocks: it can't be compressed.
				body := make([]byte, 3<<20)
				_, _ = random.Read(body)
				yield(&table.Exchange{Time: table.MicrosOf(at), Metadata: map[string]string{"team": "risk"}, RequestBinary: body}, nil)
			}, nil)
		}); err != nil {
			t.Fatal(err)
		}
	}
	opened, err := table.Open(table.Options{Dir: t.TempDir(), Files: files, Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	before := s.requests.Load()
	for x, err := range opened.Find(t.Context(), table.Filter{Where: map[string]string{"team": "nobody"}}) {
		t.Errorf("found %v, %v", x, err)
	}
	if requests := s.requests.Load() - before; requests > 3*count+1 {
		t.Errorf("%d requests for %d files", requests, count)
	}
}

// TestFindWithoutATable: the command reads the bucket itself, and leaves no mark of an owner.
func TestFindWithoutATable(t *testing.T) {
	s := startS3(t)
	files, err := bucket.Open(t.Context(), s.url)
	if err != nil {
		t.Fatal(err)
	}
	if err := table.Save(t.Context(), files, func(yield func(*table.Exchange, error) bool) {
		for _, answer := range []string{"Nobody called.", "Erika Mustermann called."} {
			if !yield(&table.Exchange{Time: table.MicrosOf(time.Now()), Input: "Who called?", Output: answer}, nil) {
				return
			}
		}
	}); err != nil {
		t.Fatal(err)
	}
	program, said := new(cobra.Command), new(bytes.Buffer)
	program.AddCommand(command.All(bucket.Open)...)
	program.SetArgs([]string{"find", "mustermann", "--from", s.url})
	program.SetOut(said)
	if err := program.Execute(); err != nil || !strings.Contains(said.String(), "Erika Mustermann called.") || strings.Contains(said.String(), "Nobody") {
		t.Errorf("%v:\n%s", err, said)
	}
	if _, err := s.HeadObject("exchanges", "sidenote-owner"); err == nil {
		t.Error("the bucket has an owner now")
	}
}

// TestTwoTablesOverOneBucket: the second one is told whose it is, and changes nothing. Without the first one's mark it has it.
func TestTwoTablesOverOneBucket(t *testing.T) {
	s := startS3(t)
	files, err := bucket.Open(t.Context(), s.url)
	if err != nil {
		t.Fatal(err)
	}
	var tables []*table.Table
	for n := range int64(2) {
		opened, err := table.Open(table.Options{Dir: t.TempDir(), Files: files, Now: time.Now, Logger: zap.NewNop()})
		if err != nil {
			t.Fatal(err)
		}
		defer opened.Close()
		e := event("request", n, 1)
		if err := opened.Add(&e); err != nil {
			t.Fatal(err)
		}
		tables = append(tables, opened)
	}
	for range 2 { // The first one may start again.
		if err := errors.Join(tables[0].Claim(t.Context()), tables[0].Write(t.Context(), true)); err != nil {
			t.Error(err)
		}
	}
	_, erasing := tables[1].Erase(t.Context(), table.Filter{Where: map[string]string{"service": "my-model"}})
	for what, err := range map[string]error{"claims": tables[1].Claim(t.Context()), "writes": tables[1].Write(t.Context(), true), "erases": erasing} {
		if !errors.Is(err, table.ErrOwned) {
			t.Errorf("the second one %s: %v", what, err)
		}
	}
	if found, err := files.List(t.Context(), "day="); err != nil || len(found) != 1 {
		t.Errorf("the bucket has %v, %v", found, err)
	}
	if _, err := s.DeleteObject("exchanges", "sidenote-owner"); err != nil {
		t.Fatal(err)
	}
	if err := tables[1].Write(t.Context(), true); err != nil {
		t.Error(err)
	}
}

// event makes an event of the day before yesterday, whose files are finished as soon as they are written.
func event(kind string, exchange, sequence int64) cloudevents.Event {
	e := cloudevents.New()
	id := fmt.Sprintf("00000000-0000-4000-8000-%012d", exchange)
	e.SetID(id + "-" + kind)
	e.SetSource("my-model-predictor")
	e.SetType("io.kubeflow.serving.inference." + kind)
	e.SetTime(time.Now().AddDate(0, 0, -2))
	for name, value := range map[string]string{
		"correlationid": id, "inferenceservicename": "my-model", "namespace": "default", "team": "risk",
		"agentinstance": "e5535dad-c04e-486d-a650-a1fad25cd045", "agentsequence": fmt.Sprintf("%012d", sequence),
	} {
		e.SetExtension(name, value)
	}
	_ = e.SetData("application/json", []byte(`{}`))
	return e
}

// post reports whether the table accepted an event.
func post(t *testing.T, url string, e cloudevents.Event) bool {
	request, err := cehttp.NewHTTPRequestFromEvent(t.Context(), url, e)
	if err != nil {
		t.Error(err)
		return true
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// lines counts the exchanges of an answer, by correlation id.
func lines(t *testing.T, url string) map[string]int {
	t.Helper()
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	found := make(map[string]int)
	for decoder := json.NewDecoder(response.Body); ; {
		var x struct {
			ID string `json:"correlation_id"`
		}
		if err := decoder.Decode(&x); err == io.EOF {
			return found
		} else if err != nil {
			t.Fatal(err)
		}
		found[x.ID]++
	}
}
