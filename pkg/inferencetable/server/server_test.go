/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/redact"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const token = "my-token"

// runningServer is a table server on loopback ports.
type runningServer struct {
	t                          *testing.T
	eventURL, uiURL, teamUIURL string
	client                     *api.Client
	reads                      *readLines
	// shutdown stops the server as a signal does.
	shutdown func()
}

func startServer(t *testing.T, dir string) *runningServer {
	t.Helper()
	reads := new(readLines)
	tableServer, err := embedded.Open(embedded.Options{
		Options: server.Options{Redact: redact.Options{Names: []string{"pin"}}, ReadLog: reads},
		DB:      db.Options{Dir: dir, Syncer: fsync.None{}},
	})
	if err != nil {
		t.Fatal(err)
	}
	listeners := server.Listeners{
		Events:    listen(t),
		UI:        listen(t),
		UIGuard:   access.Guard{Token: token},
		TeamUI:    listen(t),
		TeamProxy: netip.MustParsePrefix("127.0.0.1/32"),

		TeamUserHeader: "X-User",
	}

	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- tableServer.Serve(ctx, listeners) }()
	s := &runningServer{
		t:         t,
		reads:     reads,
		eventURL:  "http://" + listeners.Events.Addr().String(),
		uiURL:     "http://" + listeners.UI.Addr().String(),
		teamUIURL: "http://" + listeners.TeamUI.Addr().String(),
		client:    api.NewClient(&url.URL{Scheme: "http", Host: listeners.UI.Addr().String(), RawQuery: "token=" + token}),
		shutdown: sync.OnceFunc(func() {
			cancel()
			if err := <-served; err != nil {
				t.Errorf("Serve: %v", err)
			}
			if err := tableServer.Close(); err != nil {
				t.Errorf("Close: %v", err)
			}
		}),
	}
	t.Cleanup(s.shutdown)
	return s
}

func listen(t *testing.T) net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return listener
}

func (s *runningServer) do(method, target string, header http.Header, body string) (status int, responseBody string) {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), method, target, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	request.Header = header
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return response.StatusCode, string(content)
}

// send posts the request or response event of an exchange in the namespace team-a.
func (s *runningServer) send(kind, correlationID, body string) {
	s.t.Helper()
	s.sendWith(nil, kind, correlationID, body)
}

// sendWith is like send, but replaces some headers.
func (s *runningServer) sendWith(replaced http.Header, kind, correlationID, body string) {
	s.t.Helper()
	header := http.Header{
		"Content-Type":     {"application/json"},
		"Ce-Specversion":   {"1.0"},
		"Ce-Id":            {correlationID + "-" + kind},
		"Ce-Source":        {"my-model"},
		"Ce-Type":          {"io.kubeflow.serving.inference." + kind},
		"Ce-Subject":       {"/v1/chat/completions"},
		"Ce-Namespace":     {"team-a"},
		"Ce-Topic":         {"shipping"},
		"Ce-Correlationid": {correlationID},
	}
	maps.Copy(header, replaced)
	if status, response := s.do(http.MethodPost, s.eventURL, header, body); status != http.StatusOK {
		s.t.Fatalf("send %s event: got %d %s", kind, status, response)
	}
}

func selectAll(t *testing.T, querier table.Querier) []*table.Exchange {
	t.Helper()
	var exchanges []*table.Exchange
	for x, err := range querier.Select(t.Context(), table.Query{OldestFirst: true}) {
		if err != nil {
			t.Fatal(err)
		}
		exchanges = append(exchanges, x)
	}
	return exchanges
}

const (
	firstRequest  = `{"messages":[{"role":"user","content":"Where is my parcel?"}]}`
	firstResponse = `{"choices":[{"message":{"role":"assistant","content":"Which one?"}}]}`
	secondRequest = `{"messages":[{"role":"user","content":"Where is my parcel?"},` +
		`{"role":"assistant","content":"Which one?"},{"role":"user","content":"The blue one."}]}`
	secondResponse = `{"choices":[{"message":{"role":"assistant","content":"In transit."}}]}`
)

func TestShutdownFlushesRowsAndKeepsPendingEvents(t *testing.T) {
	dir := t.TempDir()
	first := startServer(t, dir)
	first.send("request", "turn-1", firstRequest)
	first.send("response", "turn-1", firstResponse)
	first.send("request", "turn-2", secondRequest)
	if files, _ := filepath.Glob(filepath.Join(dir, "requests", "month=*", "*")); len(files) > 0 {
		t.Fatalf("got files %q before the shutdown, want none", files)
	}
	first.shutdown()

	filesOnly, err := db.OpenReadOnly("", objstore.NewDirectory(dir, fsync.None{}))
	if err != nil {
		t.Fatal(err)
	}
	defer filesOnly.Close()
	if rows := selectAll(t, filesOnly); len(rows) != 1 || rows[0].Output != "Which one?" {
		t.Fatalf("got %d rows in the files, want only the first turn", len(rows))
	}

	second := startServer(t, dir)
	second.send("response", "turn-2", secondResponse)
	rows := selectAll(t, second.client)
	if len(rows) != 2 || rows[1].Input != "The blue one." || rows[1].Output != "In transit." {
		t.Errorf("got %d rows after the restart, want the first turn and the whole second turn", len(rows))
	}
}

func TestModelMetricsCountEachRowOnce(t *testing.T) {
	s := startServer(t, t.TempDir())
	for range 2 {
		s.send("request", "finished", firstRequest)
		s.send("response", "finished", firstResponse)
		s.send("request", "pending", firstRequest)
	}

	_, metrics := s.do(http.MethodGet, s.eventURL+"/metrics", nil, "")
	for result, count := range map[string]int{"success": 1, "unknown": 0} {
		want := fmt.Sprintf(`sidenote_table_model_requests_total{component="",model="",model_namespace="team-a",`+
			`result=%q,service="my-model",team="team-a"} %d`, result, count)
		if !strings.Contains(metrics, want+"\n") {
			t.Errorf("got no line %s in:\n%s", want, metrics)
		}
	}
}

func TestStepsOfAnErasureAreInternal(t *testing.T) {
	s := startServer(t, t.TempDir())
	operator := http.Header{"Authorization": {"Bearer " + token}}
	// Most requests are invalid, so that they end at once. The message shows that the operation exists.
	const unknownOption = `unknown parameter \"_x\"`
	tests := []struct{ method, path, want string }{
		{http.MethodPost, "/exchanges/erase?_x=1", unknownOption},
		{http.MethodPost, "/caches/purge?_x=1", unknownOption},
		{http.MethodPost, "/halves/drop?_x=1", unknownOption},
		{http.MethodGet, "/scores/search?_x=1", unknownOption},
		{http.MethodPost, "/scores/erase?_x=1", unknownOption},
		{http.MethodPost, "/scores/hold?_x=1", unknownOption},
		{http.MethodDelete, "/exchanges?user_id=42&_skip_cascade=true", `"erasure"`},
	}
	for _, test := range tests {
		internalURL := s.uiURL + "/api/internal" + test.path
		if _, body := s.do(test.method, internalURL, operator, ""); !strings.Contains(body, test.want) {
			t.Errorf("%s: got %q, want %s", test.path, body, test.want)
		}
		if status, _ := s.do(test.method, internalURL, nil, ""); status != http.StatusForbidden {
			t.Errorf("%s without the token: got status %d, want 403", test.path, status)
		}
		if _, body := s.do(test.method, s.uiURL+"/api/v1"+test.path, operator, ""); strings.Contains(body, test.want) {
			t.Errorf("%s is in the stable API: got %q", test.path, body)
		}
	}
}

func TestEachPortServesOnlyItsOwnRoutes(t *testing.T) {
	s := startServer(t, t.TempDir())
	s.send("request", "turn-1", firstRequest)
	s.send("response", "turn-1", firstResponse)

	const storedText = "Where is my parcel?"
	operator := http.Header{"Authorization": {"Bearer " + token}}
	ownTeam := http.Header{"X-Forwarded-Groups": {"Basic dGVhbS1hOng="}, "X-User": {"ada"}}   // team-a:x
	otherTeam := http.Header{"X-Forwarded-Groups": {"Basic dGVhbS1iOng="}, "X-User": {"bob"}} // team-b:x
	tests := []struct {
		target     string
		header     http.Header
		wantStatus int
		wantText   string
	}{
		{s.eventURL + "/healthz", nil, http.StatusOK, ""},
		{s.eventURL + "/metrics", nil, http.StatusOK, "\nsidenote_table_events_accepted_total 2\n"},
		{s.eventURL + "/metrics", nil, http.StatusOK, "\nsidenote_table_head_rows 1\n"},
		{s.eventURL + "/api/v1/exchanges", operator, http.StatusMethodNotAllowed, ""},
		{s.uiURL + "/", nil, http.StatusForbidden, ""},
		{s.uiURL + "/", operator, http.StatusOK, storedText},
		{s.uiURL + "/api/v1/exchanges", nil, http.StatusForbidden, ""},
		{s.uiURL + "/api/v1/exchanges", operator, http.StatusOK, storedText},
		{s.teamUIURL + "/", ownTeam, http.StatusOK, storedText},
		{s.teamUIURL + "/", otherTeam, http.StatusOK, ""},
		{s.teamUIURL + "/api/v1/exchanges", ownTeam, http.StatusNotFound, ""},
	}
	for _, test := range tests {
		status, body := s.do(http.MethodGet, test.target, test.header, "")
		description := fmt.Sprintf("GET %s with %v", test.target, test.header)
		if status != test.wantStatus || !strings.Contains(body, test.wantText) {
			t.Errorf("%s: got %d %.300q, want %d with %q", description, status, body, test.wantStatus, test.wantText)
		}
		if test.wantText != storedText && strings.Contains(body, storedText) {
			t.Errorf("%s reveals a stored exchange", description)
		}
	}
}
