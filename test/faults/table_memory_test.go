//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

const (
	// tableMemoryLimit and tableRuntimeLimit are the limits in config/table.
	tableMemoryLimit  = 1 << 30
	tableRuntimeLimit = "GOMEMLIMIT=800MiB"

	chatPath = "/v1/chat/completions"
)

// TestTableMemoryLimit attacks "sidenote table" with readers and senders of several teams at once. It must stay within
// its memory limit, and take each event of a quiet team at the first attempt.
func TestTableMemoryLimit(t *testing.T) {
	s := startLimitedTable(t)
	pages := map[string][]string{"reader-a": s.storeCostlyRows("reader-a")}
	// An erasure flushes the head, so one team reads blocks and the other the head.
	s.do(s.newRequest(http.MethodDelete, s.ui, "/api/v1/exchanges?service=none", nil))
	pages["reader-b"] = s.storeCostlyRows("reader-b")

	// Stalled clients hold much of the budget and use little of it, so the first attack has none.
	sent := 0
	for _, stalledClients := range []int{0, 8} {
		a := &attack{server: s, statuses: make(map[int]int), ended: make(chan struct{}, 1)}
		a.isStalled = stalledClients > 0
		a.addReaders(pages, stalledClients)
		a.addSenders(stalledClients)
		for range a.run() {
			sent++
			id, body := strconv.Itoa(sent), chat(1<<(10+sent%9))
			s.mustSend(s.event("quiet", "request", id, chatPath, body))
			s.mustSend(s.event("quiet", "response", id, chatPath, body))
		}

		t.Logf("statuses with %d stalled clients of each kind: %v", stalledClients, a.statuses)
		// The status is 0 if the server has closed the connection during an upload.
		if a.statuses[http.StatusOK]+a.statuses[http.StatusServiceUnavailable]+a.statuses[0] != len(a.requests) {
			t.Error("some requests were neither served nor asked to retry")
		}
	}

	// Everything that was refused can be served alone.
	for _, page := range pages["reader-a"] {
		if status, _ := s.do(s.page("reader-a", page)); status != http.StatusOK {
			t.Errorf("status of %s after the attack = %d", page, status)
		}
	}
	s.mustSend(s.event("sender-a", "request", "last", chatPath, chat(31<<20)))
	rows := s.shortRows("namespace=quiet&status=200")
	if stored := strings.Count(rows, `"request_bytes"`); stored != sent {
		t.Errorf("the quiet team has %d complete exchanges, want %d", stored, sent)
	}
	agenttest.Eventually(t, "all memory is returned to the budget", func() bool {
		_, metrics := s.do(s.newRequest(http.MethodGet, s.events, "/metrics", nil))
		return len(regexp.MustCompile(`sidenote_table_memory_reserved_bytes\S+ 0\n`).FindAllString(metrics, -1)) == 2
	})
}

// limitedTable is "sidenote table" in a process that is killed at tableMemoryLimit.
type limitedTable struct {
	t                  *testing.T
	events, ui, teamUI string
	token              string
	startedAt          time.Time
}

func startLimitedTable(t *testing.T) *limitedTable {
	s := &limitedTable{t: t, startedAt: time.Now().Truncate(time.Second)}
	for _, address := range []*string{&s.events, &s.ui, &s.teamUI} {
		var err error
		if *address, err = freeport.Reserve(); err != nil {
			t.Fatal(err)
		}
	}
	var output agenttest.SyncBuffer
	cmd := exec.Command(cliBinary, "table", "--dir", t.TempDir(), "--listen", s.events, "--ui-address", s.ui,
		"--team-ui-address", s.teamUI, "--team-proxy", "127.0.0.1", "--redact", "password")
	cmd.Env = append(os.Environ(), tableRuntimeLimit, "HOME="+t.TempDir())
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	var peakBytes int64
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer func() { _ = cmd.Process.Kill() }()
		ticker := time.NewTicker(20 * time.Millisecond)
		defer ticker.Stop()
		for peakBytes <= tableMemoryLimit && t.Context().Err() == nil {
			<-ticker.C
			peakBytes = max(peakBytes, peakResidentBytes(cmd.Process.Pid))
		}
	})
	t.Cleanup(func() {
		watcher.Wait()
		_ = cmd.Wait()
		cpuTime := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		t.Logf("peak memory: %d MiB; CPU time: %v", peakBytes>>20, cpuTime)
		if peakBytes > tableMemoryLimit || peakBytes == 0 {
			t.Error("the table server did not stay within its memory limit")
		}
		if t.Failed() {
			t.Log(output.Tail(2 << 10))
		}
	})

	agenttest.Eventually(t, "the table server prints its token", func() bool {
		match := regexp.MustCompile(`token=(\w+)\n`).FindStringSubmatch(output.String())
		if match != nil {
			s.token = match[1]
		}
		return match != nil
	})
	return s
}

// peakResidentBytes returns 0 for a process that has ended.
func peakResidentBytes(pid int) int64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kibibytes int64
	_, _ = fmt.Sscan(rest, &kibibytes)
	return kibibytes << 10
}

// storeCostlyRows stores the rows that are most expensive to read, and returns the pages that read them.
func (s *limitedTable) storeCostlyRows(team string) (pages []string) {
	store := func(id, path string, request, response []byte, attributes http.Header) (page string) {
		for kind, body := range map[string][]byte{"request": request, "response": response} {
			r := s.event(team, kind, id, path, body)
			maps.Copy(r.Header, attributes)
			s.mustSend(r)
		}
		return "/exchange/" + table.Key{Time: table.NewTimestamp(s.startedAt), CorrelationID: team + id}.String()
	}

	pages = append(pages,
		store("text", chatPath, chat(12<<20), nil, nil),
		store("numbers", predictPath, numbers("instances", 700<<10), numbers("predictions", 700<<10), nil),
		// JSON escapes each of these bytes with six.
		store("controls", "/generate", bytes.Repeat([]byte{1}, 2<<20), nil, nil))
	for turn := range 8 {
		store(fmt.Sprint("turn", turn), chatPath, chatTurn(turn, 128<<10), nil, http.Header{"Ce-Sessionid": {"long"}})
	}
	var annotations []string
	for i := range 1500 {
		annotations = append(annotations, fmt.Sprintf(`"a%d":"x"`, i))
	}
	attributes := http.Header{"Ce-Annotations": {"{" + strings.Join(annotations, ",") + "}"}}
	for i := range 100 {
		store(fmt.Sprint("attributes", i), "/", nil, nil, attributes)
	}

	row := s.shortRows("correlation_id=" + team + "turn7")
	conversation := regexp.MustCompile(`"conversation_id":"(.+?)"`).FindStringSubmatch(row)
	if conversation == nil {
		s.t.Fatal("the last turn has no conversation:", row)
	}
	return append(pages, "/conversation/"+conversation[1], "/", "/?text=needle", "/features")
}

func chat(sizeBytes int) []byte {
	return chatTurn(0, sizeBytes)
}

// chatTurn returns a request that repeats some earlier turns. Each question has about sizeBytes.
func chatTurn(earlierTurns, sizeBytes int) []byte {
	const sentence = "Find the <needle> in this haystack. "
	question := `{"role":"user","content":"` + strings.Repeat(sentence, sizeBytes/len(sentence)) + `"}`
	history := strings.Repeat(question+`,{"role":"assistant","content":"No."},`, earlierTurns)
	return []byte(`{"model":"m","password":"pppp","messages":[` + history + question + `]}`)
}

func numbers(field string, sizeBytes int) []byte {
	return []byte(`{"` + field + `":[` + strings.Repeat("0,", sizeBytes/2) + `0]}`)
}

func gzipped(data []byte) []byte {
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, _ = w.Write(data)
	_ = w.Close()
	return compressed.Bytes()
}

func (s *limitedTable) newRequest(method, address, path string, body []byte) *http.Request {
	r, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+address+path, bytes.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	if address == s.ui {
		r.Header.Set("Authorization", "Bearer "+s.token)
	}
	return r
}

func (s *limitedTable) page(team, path string) *http.Request {
	r := s.newRequest(http.MethodGet, s.teamUI, path, nil)
	r.Header.Set("X-Forwarded-Groups", "Basic "+base64.StdEncoding.EncodeToString([]byte(team+":x")))
	return r
}

func (s *limitedTable) event(team, kind, id, path string, body []byte) *http.Request {
	r := s.newRequest(http.MethodPost, s.events, "/", body)
	r.Header, _ = tableEvent{attributes: eventAttributes{
		"id": team + id + kind, "correlationid": team + id, "type": agenttest.TypePrefix + kind,
		"source": "model", "namespace": team, "subject": path, "time": s.startedAt.Format(time.RFC3339),
		"datacontenttype": "application/json", "httpmethod": http.MethodPost, "statuscode": 200, "durationms": 0,
	}}.encode()
	return r
}

// do returns the status 0 if the connection fails. It keeps only the first 4 MiB of the body.
func (s *limitedTable) do(r *http.Request) (status int, body string) {
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	start, _ := io.ReadAll(io.LimitReader(response.Body, 4<<20))
	_, _ = io.Copy(io.Discard, response.Body)
	if response.StatusCode == http.StatusServiceUnavailable && response.Header.Get("Retry-After") == "" {
		s.t.Errorf("%s got 503 without Retry-After", r.URL.Path)
	}
	return response.StatusCode, string(start)
}

func (s *limitedTable) shortRows(filter string) string {
	_, rows := s.do(s.newRequest(http.MethodGet, s.ui, "/api/v1/exchanges?_projection=short&"+filter, nil))
	return rows
}

func (s *limitedTable) mustSend(r *http.Request) {
	s.t.Helper()
	if status, body := s.do(r); status != http.StatusOK {
		s.t.Fatalf("status of the event %s = %d: %s", r.Header.Get("Ce-Id"), status, body)
	}
}

// attack is a set of requests that start together.
type attack struct {
	server   *limitedTable
	requests []*http.Request
	// stalls block until their context is done.
	stalls []func(context.Context)
	ended  chan struct{}
	// isStalled means that stalled clients fill the budget, so a few requests are enough to show who waits.
	isStalled bool

	mu       sync.Mutex
	statuses map[int]int
}

func (a *attack) addReaders(pages map[string][]string, stalledClients int) {
	s := a.server
	for team, paths := range pages {
		for _, path := range paths {
			a.repeat(8, func() *http.Request { return s.page(team, path) })
		}
		a.leaveUnread(stalledClients, func() *http.Request { return s.page(team, paths[0]+"/request") })
	}
	for _, path := range []string{"/exchanges", "/search?text=needle", "/conversations?_limit=1000"} {
		query := func() *http.Request { return s.newRequest(http.MethodGet, s.ui, "/api/v1"+path, nil) }
		a.repeat(3, query)
		a.leaveUnread(stalledClients, query)
	}

	model := agenttest.Serve(s.t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(numbers("predictions", 2<<20))
	}))
	for _, path := range []string{"/compare?namespace=reader-a&path=" + predictPath, pages["reader-a"][1] + "/resend"} {
		a.repeat(3, func() *http.Request {
			r := s.newRequest(http.MethodPost, s.ui, path, []byte("url=http://127.0.0.1:"+model.Port()))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			return r
		})
	}
}

func (a *attack) addSenders(stalledClients int) {
	s := a.server
	request := func(team string, body []byte) *http.Request {
		return s.event(team, "request", rand.Text(), chatPath, body)
	}
	largest, large, bomb := chat(31<<20), chat(4<<20), gzipped(make([]byte, 64<<20))
	for _, team := range []string{"sender-a", "sender-b"} {
		a.repeat(2, func() *http.Request { return request(team, largest) })
		a.repeat(12, func() *http.Request {
			r := request(team, large)
			r.ContentLength = -1
			return r
		})
		a.repeat(8, func() *http.Request {
			r := request(team, bomb)
			r.Header.Set("Content-Encoding", "gzip")
			return r
		})
		a.stallUploads(2*stalledClients, func() *http.Request { return request("stalled-"+team, largest) })
	}

	// Each of these empty responses brings a large request back from the disk.
	a.repeat(16, func() *http.Request {
		id := rand.Text()
		s.mustSend(s.event("joiner", "request", id, chatPath, large))
		return s.event("joiner", "response", id, chatPath, nil)
	})
}

func (a *attack) repeat(count int, newRequest func() *http.Request) {
	if a.isStalled {
		count = max(count/4, 1)
	}
	for range count {
		a.requests = append(a.requests, newRequest())
	}
}

// leaveUnread adds clients that never read their responses.
func (a *attack) leaveUnread(count int, newRequest func() *http.Request) {
	for range count {
		a.stall(newRequest(), func(r *http.Request, conn net.Conn) { _ = r.Write(conn) })
	}
}

// stallUploads adds clients that send a body without announcing its length, and never end it.
func (a *attack) stallUploads(count int, newRequest func() *http.Request) {
	for range count {
		a.stall(newRequest(), func(r *http.Request, conn net.Conn) {
			fmt.Fprint(conn, "POST / HTTP/1.1\r\nHost: table\r\nTransfer-Encoding: chunked\r\n")
			_ = r.Header.Write(conn)
			fmt.Fprintf(conn, "\r\n%x\r\n", r.ContentLength)
			_, _ = io.Copy(conn, r.Body)
		})
	}
}

func (a *attack) stall(r *http.Request, send func(*http.Request, net.Conn)) {
	a.stalls = append(a.stalls, func(ctx context.Context) {
		conn, err := net.Dial("tcp", r.URL.Host)
		if err != nil {
			return // The quiet team notices if the server is gone.
		}
		context.AfterFunc(ctx, func() { conn.Close() })
		send(r, conn)
	})
}

// run returns a channel that is ready whenever requests have ended. It is closed after the last one, when the stalled
// clients leave too.
func (a *attack) run() <-chan struct{} {
	ctx, endStalls := context.WithCancel(a.server.t.Context())
	for _, stall := range a.stalls {
		go stall(ctx)
	}
	var requests sync.WaitGroup
	a.server.t.Cleanup(requests.Wait)
	for _, r := range a.requests {
		requests.Go(func() {
			status, _ := a.server.do(r)
			a.mu.Lock()
			defer a.mu.Unlock()
			a.statuses[status]++
			select {
			case a.ended <- struct{}{}:
			default:
			}
		})
	}
	go func() {
		requests.Wait()
		endStalls()
		close(a.ended)
	}()
	return a.ended
}
