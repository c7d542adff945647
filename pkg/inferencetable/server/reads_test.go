/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// readLines is the record of reads of a server.
type readLines struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *readLines) Write(data []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(data)
}

type readLine struct {
	Time               time.Time
	Msg, Reader, Route string
	Fields, IDs        []string
	Conversations      []string
	Rows               int
}

// secret matches the texts of the rows, the values of the filters and the token of these tests.
var secret = regexp.MustCompile(`(?i)parcel|which one|transit|` + token)

// takeReads returns the lines since the last call. It waits for the first if one is wanted, because a client can have
// its response before the handler has returned.
func (s *runningServer) takeReads(isWanted bool) []readLine {
	s.t.Helper()
	var lines []readLine
	for deadline := time.Now().Add(5 * time.Second); ; time.Sleep(time.Millisecond) {
		s.reads.mu.Lock()
		text := string(s.reads.text.Next(s.reads.text.Len()))
		s.reads.mu.Unlock()
		if secret.MatchString(text) {
			s.t.Errorf("the log has a secret: %s", text)
		}
		for line := range strings.Lines(text) {
			lines = append(lines, readLine{})
			mustSucceed(s.t, json.Unmarshal([]byte(line), &lines[len(lines)-1]))
		}
		if len(lines) > 0 || !isWanted || time.Now().After(deadline) {
			return lines
		}
	}
}

// listPatterns returns the patterns of all ServeMux values in a value. A ServeMux has no method for that.
func listPatterns(value reflect.Value, seen map[uintptr]bool) (patterns []string) {
	switch value.Kind() {
	case reflect.Pointer:
		if !value.IsNil() && !seen[value.Pointer()] {
			seen[value.Pointer()] = true
			return listPatterns(value.Elem(), seen)
		}
	case reflect.Struct:
		if value.Type().String() == "http.pattern" {
			return []string{value.FieldByName("str").String()}
		}
		for i := range value.NumField() {
			patterns = append(patterns, listPatterns(value.Field(i), seen)...)
		}
	case reflect.Slice:
		for i := range value.Len() {
			patterns = append(patterns, listPatterns(value.Index(i), seen)...)
		}
	case reflect.Map:
		for _, element := range value.Seq2() {
			patterns = append(patterns, listPatterns(element, seen)...)
		}
	}
	return patterns
}

// probe says how to get a successful response from a route, if its pattern does not suffice.
type probe struct {
	query, contentType, body string
	// want is the message of the line, if the response does not show by itself that it needs one.
	want string
	// isRowless means that the line names no row.
	isRowless bool
	// hasOnlyCategories means that the response has a feature's categories, which belong to no single row.
	hasOnlyCategories bool
}

func TestEachRouteThatReturnsTextIsRecorded(t *testing.T) {
	const (
		form = "application/x-www-form-urlencoded"
		cbor = "application/cbor-seq"
		// noRows is a stream in CBOR with only the record {"end": true}.
		noRows = "\xa1\x63end\xf5"
		image  = `{"messages":[{"role":"user","content":[{"type":"text","text":"Where is my parcel?"},` +
			`{"type":"image_url","image_url":{"url":"data:image/png;base64,iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJ` +
			`AAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg=="}}]}]}`
	)
	s := startServer(t, t.TempDir())
	s.send("request", "turn-1", image)
	s.send("response", "turn-1", firstResponse)
	score := table.Score{Exchange: "turn-1", Name: "tone", Label: "rude", ID: "a", Explanation: "Lost the parcel"}
	_, err := s.client.AddScores(t.Context(), table.ScoreRequest{Scores: []table.Score{score}})
	mustSucceed(t, err)
	x := selectAll(t, s.client)[0]
	replay := regexp.MustCompile(`/replay/(\w+)`).FindStringSubmatch(s.compare(respondInTransit))[1]
	modelServer := httptest.NewServer(http.HandlerFunc(respondInTransit))
	defer modelServer.Close()
	for n := range 40 {
		// Half of the predictions are the usual ones of yesterday.
		at := time.Now().Add(-time.Duration(n%2) * 24 * time.Hour).Format(time.RFC3339Nano)
		header := http.Header{"Ce-Subject": {"/v1/models/m:predict"}, "Ce-Source": {"m"}, "Ce-Time": {at}}
		s.sendWith(header, "request", fmt.Sprint(n), `{"instances":[["parcel"]]}`)
		s.sendWith(header, "response", fmt.Sprint(n), `{"predictions":[1]}`)
	}
	model := "url=" + url.QueryEscape(modelServer.URL)
	wildcards := strings.NewReplacer("{$}", "", "{key}", url.PathEscape(x.Key().String()), "{id}", x.ConversationID,
		"/static/{name}", "/static/icon.svg", "{name}", replay, "{format}", "xlsx", "{field}", "topic",
		"{body}", "request", "{index}", "0")
	probes := map[string]probe{
		"GET /api/v1/aggregate":              {query: "_group_by=topic"},
		"POST /api/v1/aggregate":             {contentType: form, body: "_group_by=topic"},
		"GET /api/v1/completeness":           {query: "since=1h"},
		"POST /api/v1/scores":                {body: `{"exchange":"turn-1","name":"a","value":1,"id":"a"}`},
		"POST /api/v1/replays":               {contentType: cbor, body: noRows},
		"GET /api/internal/scores/search":    {query: "text=parcel", want: "read", isRowless: true},
		"POST /api/internal/scores/search":   {query: "text=parcel", want: "read", isRowless: true},
		"POST /api/internal/scores/read":     {query: "text=parcel", contentType: cbor, body: noRows, want: "read"},
		"POST /api/internal/halves/drop":     {contentType: cbor, body: noRows, want: "erase"},
		"POST /api/internal/caches/purge":    {want: "erase"},
		"DELETE /api/v1/exchanges":           {query: "user_id=parcel&max_delete=1", want: "erase"},
		"DELETE /api/internal/exchanges":     {query: "user_id=parcel&max_delete=1", want: "erase"},
		"POST /api/internal/exchanges/erase": {contentType: cbor, body: noRows, want: "erase"},
		"POST /api/internal/scores/erase":    {query: "user_id=parcel", contentType: cbor, body: noRows, want: "erase"},
		"GET /download/{format}":             {want: "read"},
		"GET /exchange/{key}/{body}/{index}": {want: "read"},
		"POST /exchange/{key}/thumb":         {contentType: form, body: "value=1&note=parcel"},
		"POST /exchange/{key}/resend":        {contentType: form, body: model + "&request=" + url.QueryEscape(image), want: "read"},
		"POST /compare":                      {contentType: form, body: model, want: "read"},
		"GET /features":                      {query: "since=1h", hasOnlyCategories: true},
		"GET /features/requests":             {query: "since=1h&_feature=feature_0", want: "read"},
	}

	patterns := listPatterns(reflect.ValueOf([]*api.Server{api.NewServer(nil, nil, nil)}), map[uintptr]bool{})
	patterns = append(patterns, listPatterns(reflect.ValueOf(web.New(web.Options{})), map[uintptr]bool{})...)
	if len(patterns) < 60 {
		t.Fatalf("found only the routes %q", patterns)
	}
	// An erasure drops the replay, so the pages come first.
	slices.SortFunc(patterns, func(a, b string) int {
		return cmp.Or(strings.Count(a, " /api/")-strings.Count(b, " /api/"), strings.Compare(a, b))
	})
	for _, pattern := range patterns {
		method, path, _ := strings.Cut(wildcards.Replace(pattern), " ")
		p := probes[pattern]
		for base, reader := range map[string]string{s.uiURL: "127.0.0.1", s.teamUIURL: "ada"} {
			s.takeReads(false)
			status, body := s.probe(method, base+path+"?"+p.query, p)
			if status >= http.StatusBadRequest && base == s.uiURL {
				t.Errorf("%s: got %d, so add a probe that succeeds: %.200s", pattern, status, body)
			}
			want := ""
			if secret.MatchString(body) && !p.hasOnlyCategories {
				want = "read"
			}
			if status < http.StatusBadRequest {
				want = cmp.Or(p.want, want)
			}
			isRowless := want == "erase" || p.isRowless
			lines := s.takeReads(want != "")
			if want == "" && (len(lines) == 0 || status >= http.StatusBadRequest) {
				continue
			}
			isRight := len(lines) == 1 && lines[0].Msg == want && lines[0].Route == pattern && lines[0].Reader == reader &&
				(isRowless || (len(lines[0].IDs) > 0 && lines[0].Rows == len(lines[0].IDs)))
			if !isRight {
				t.Errorf("%s for %s: got the lines %+v, want %q", pattern, reader, lines, want)
			}
		}
	}
}

// TestNoRouteIsHiddenFromTheProbes counts the routes that are added where listPatterns cannot see them.
func TestNoRouteIsHiddenFromTheProbes(t *testing.T) {
	for file, want := range map[string]int{"server.go": 7, "internal/web/teams.go": 3} {
		source, err := os.ReadFile(file)
		mustSucceed(t, err)
		if got := len(regexp.MustCompile(`\.[hH]andle(Func|Route)?\(`).FindAll(source, -1)); got != want {
			t.Errorf("%s adds %d routes, want %d: test that a new one is in the record of reads", file, got, want)
		}
	}
}

// probe sends a request with the headers for both UIs. It breaks off a stream, after sending a tail one row.
func (s *runningServer) probe(method, target string, p probe) (status int, body string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, target, strings.NewReader(p.body))
	mustSucceed(s.t, err)
	request.Header = readerHeader()
	request.Header.Set("Content-Type", p.contentType)
	response, err := http.DefaultTransport.RoundTrip(request)
	mustSucceed(s.t, err)
	defer response.Body.Close()

	var content []byte
	switch isOK := response.StatusCode == http.StatusOK; {
	case isOK && strings.Contains(target, "/tail"):
		s.send("request", "for-"+method, firstRequest)
		s.send("response", "for-"+method, firstResponse)
		for records := json.NewDecoder(response.Body); err == nil && !secret.Match(content); {
			err = records.Decode((*json.RawMessage)(&content))
		}
	case !strings.Contains(target, "/hold"):
		content, err = io.ReadAll(response.Body)
	}
	mustSucceed(s.t, err)
	return response.StatusCode, string(content)
}

func readerHeader() http.Header {
	return http.Header{
		"Authorization": {"Bearer " + token}, "X-Forwarded-Groups": {"Basic dGVhbS1hOng="}, "X-User": {"ada"},
	}
}

func TestLineOfARead(t *testing.T) {
	s := startServer(t, t.TempDir())
	var ids []string
	for n := range 101 {
		ids = slices.Insert(ids, 0, fmt.Sprintf("turn-%03d", n))
		s.send("request", ids[0], fmt.Sprintf(`{"messages":[{"role":"user","content":"Parcel %d"}]}`, n))
	}
	conversations := make(map[string]string)
	header := readerHeader()
	check := func(method, target string, want ...readLine) {
		t.Helper()
		s.do(method, target, header, "")
		got := s.takeReads(len(want) > 0)
		if len(got) < len(want) {
			got = append(got, s.takeReads(true)...)
		}
		for i := range min(len(got), len(want)) {
			want[i].Time = cmp.Or(got[i].Time, time.Now())
			want[i].IDs, want[i].Conversations = append([]string{}, want[i].IDs...), []string{}
			for _, id := range want[i].IDs {
				want[i].Conversations = append(want[i].Conversations, conversations[id])
			}
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s %s: got %+v, want %+v", method, target, got, want)
		}
	}

	search := s.uiURL + "/api/v1/search?search=parcel&topic=shipping&service!=parcel&_projection=short"
	line := func(route string, ids []string, fields ...string) readLine {
		return readLine{Msg: "read", Reader: "127.0.0.1", Route: route, Fields: fields, Rows: len(ids), IDs: ids}
	}
	searchLine := func(ids []string) readLine { return line("GET /api/v1/search", ids, "search", "service", "topic") }
	check("GET", search, searchLine(ids[:100]), searchLine(ids[100:]))

	// A search of text gets a line without rows too.
	check("HEAD", search, searchLine(nil))
	check("GET", s.uiURL+"/api/v1/search?search=nothing", line("GET /api/v1/search", nil, "search"))
	check("GET", s.uiURL+"/api/v1/count?text=parcel", line("GET /api/v1/count", nil, "text"))
	check("GET", s.uiURL+"/api/v1/exchanges?text=parcel&_projection=short", line("GET /api/v1/exchanges", nil, "text"))
	check("GET", s.uiURL+"/total?search=parcel", line("GET /total", nil, "search", "since"))

	// These responses have no text.
	check("GET", s.uiURL+"/api/v1/aggregate?_group_by=service")
	check("GET", s.uiURL+"/api/v1/exchanges?_projection=short")
	check("GET", s.uiURL+"/download/rows")
	check("GET", s.uiURL+"/compare")

	header.Set("HX-Request", "true")
	check("GET", s.uiURL+"/total?search=parcel")
	check("GET", s.uiURL+"/total?search=parce", line("GET /total", nil, "search", "since"))
	check("GET", s.uiURL+"/total?search=parce")
	check("GET", s.uiURL+"/api/v1/count?text=parcel", line("GET /api/v1/count", nil, "text"))

	// Claiming to poll hides no row that this reader has not been shown.
	list := readLine{Msg: "read", Reader: "ada", Route: "GET /{$}", Fields: []string{"search", "since"}, Rows: 50, IDs: ids[:50]}
	check("GET", s.teamUIURL+"/?search=parcel", list)
	check("GET", s.teamUIURL+"/?search=parcel")
	s.send("response", ids[0], firstResponse)
	answered, err := table.First(t.Context(), s.client, table.Query{Projection: table.ShortColumns})
	if err != nil || answered.ConversationID == "" {
		t.Fatalf("got %+v and %v, want a row in a conversation", answered, err)
	}
	conversations[ids[0]] = answered.ConversationID
	check("GET", s.teamUIURL+"/?search=parcel", list)
	check("GET", s.teamUIURL+"/?search=parce", list)
	header.Set("X-User", "bob")
	list.Reader = "bob"
	check("GET", s.teamUIURL+"/?search=parcel", list)
	header.Del("HX-Request")
	check("GET", s.teamUIURL+"/?search=parcel", list)

	check("DELETE", s.uiURL+"/api/v1/exchanges?correlation_id=turn-100&max_delete=1", readLine{
		Msg: "erase", Reader: "127.0.0.1", Route: "DELETE /api/v1/exchanges", Fields: []string{"correlation_id"},
		Rows: 1, IDs: []string{},
	})
}

func TestReplayIsRecordedWithoutItsRow(t *testing.T) {
	s := startServer(t, t.TempDir())
	s.send("request", "unrelated", firstRequest)
	result := func(yield func(*table.Exchange, error) bool) {
		yield(&table.Exchange{Time: 1, CorrelationID: "gone", Request: firstRequest, Response: firstResponse}, nil)
	}
	name, err := s.client.SaveReplay(t.Context(), result, func() []byte { return []byte("{}") })
	mustSucceed(t, err)
	for _, path := range []string{"", "/download.json", "/download.html"} {
		s.getPage("/replay/" + name + path)
		if lines := s.takeReads(true); len(lines) != 1 || !slices.Equal(lines[0].IDs, []string{"gone"}) {
			t.Errorf("%q: got %+v, want a line with the ID of the result", path, lines)
		}
	}
}

func TestTurnsThatADownloadAddsAreRecorded(t *testing.T) {
	s := startServer(t, t.TempDir())
	for id, turn := range map[string]struct{ session, input string }{
		"match": {"a", "Parcel"}, "added": {"a", "Thanks"}, "other": {"b", "Hello"},
	} {
		header := http.Header{"Ce-Sessionid": {turn.session}}
		s.sendWith(header, "request", id, `{"messages":[{"role":"user","content":"`+turn.input+`"}]}`)
		s.sendWith(header, "response", id, `{"choices":[{"message":{"content":"Yes"},"finish_reason":"stop"}]}`)
	}
	s.do(http.MethodGet, s.uiURL+"/download/chats?search=input:parcel", readerHeader(), "")
	lines := s.takeReads(true)
	if len(lines) != 1 || !slices.Equal(slices.Sorted(slices.Values(lines[0].IDs)), []string{"added", "match"}) {
		t.Errorf("got %+v, want one line with the match and the added turn", lines)
	}
}

func TestRejectedSearchIsRecordedWithoutFields(t *testing.T) {
	s := startServer(t, t.TempDir())
	s.send("request", "turn-1", firstRequest)
	header := http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/x-www-form-urlencoded"}}
	// takeReads fails if a line has the word parcel.
	for _, test := range []struct{ route, query string }{
		{"GET /{$}", "search=error+for+parcel_4711%3Dblocked"},
		{"GET /{$}", "search=parcel_4711%3Dblocked"},
		{"GET /{$}", "search=error+status%3Dparcel"},
		{"GET /usage", "search=error+score.parcel%3D1"},
		{"GET /replays", "search=error+for+parcel_4711%3Dblocked"},
		{"GET /api/v1/search", "search=error&parcel_4711=blocked"},
		{"GET /api/v1/search", "search=error&parcel_4711>blocked"},
		{"POST /api/v1/search", "search=error&parcel_4711=blocked"},
		// A client that checks the fields itself may do so only after the search.
		{"GET /api/v1/search", "search=error&parcel_4711=blocked&_allow_unknown_fields=true"},
		{"POST /api/v1/count", "search=error&parcel_4711=blocked&_allow_unknown_fields=true"},
	} {
		method, path, _ := strings.Cut(strings.TrimSuffix(test.route, "{$}"), " ")
		if method == http.MethodGet {
			s.do(method, s.uiURL+path+"?"+test.query, header, "")
		} else {
			s.do(method, s.uiURL+path, header, test.query)
		}
		lines := s.takeReads(true)
		if len(lines) != 1 || lines[0].Reader != "127.0.0.1" || lines[0].Route != test.route || len(lines[0].Fields) > 0 {
			t.Errorf("%+v: got %+v, want one line without fields", test, lines)
		}
	}

	s.do(http.MethodGet, s.uiURL+"/api/v1/search?search=nothing&topic=shipping&_allow_unknown_fields=true", header, "")
	if lines := s.takeReads(true); len(lines) != 1 || !slices.Equal(lines[0].Fields, []string{"search", "topic"}) {
		t.Errorf("got %+v, want the fields of a valid search without results", lines)
	}
}

func TestErasureOfNothingIsRecordedWithoutUnknownFields(t *testing.T) {
	s := startServer(t, t.TempDir())
	s.send("request", "turn-1", firstRequest)
	for query, want := range map[string][]string{
		"parcel_4711=blocked&_allow_unknown_fields=true": nil,
		"parcel_4711=blocked":                            nil,
		"topic=other&_allow_unknown_fields=true":         {"topic"},
	} {
		s.do(http.MethodDelete, s.uiURL+"/api/v1/exchanges?"+query, readerHeader(), "")
		if lines := s.takeReads(true); len(lines) != 1 || !slices.Equal(lines[0].Fields, want) {
			t.Errorf("%s: got %+v, want one line with the fields %q", query, lines, want)
		}
	}
}
