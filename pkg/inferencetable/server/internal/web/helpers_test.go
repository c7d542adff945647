/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"context"
	"encoding/json"
	"fmt"
	"html"
	"iter"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/replaycache"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

const chatPath = "/v1/chat/completions"

// now is 12:10:30 UTC. Pages must not show the server's time zone.
var now = time.Date(2026, 12, 21, 21, 10, 30, 0, time.FixedZone("JST", 9*60*60))

func fixedClock() time.Time { return now }

// nilEraser nests the interface, so that the query methods of the Executor take precedence.
type nilEraser struct{ erasure.Server }

// memoryStore is a table in memory, with the real query engine.
type memoryStore struct {
	*query.Executor
	// These are nil: test/integration/table gives thumbs to the real table, and the web UI must not erase.
	table.Scorer
	nilEraser
	rows       rowset.Rows
	unreadable []*table.UnreadableError
	// err fails every query.
	err       error
	summaries []completeness.Summary
	removals  table.Removals
	models    []table.Model
	replays   *replaycache.Cache
	// queries has the argument of each call to Select.
	queries   []table.Query
	queriesMu sync.Mutex
}

func newStore(rows ...*table.Exchange) *memoryStore {
	store := &memoryStore{rows: rows, replays: replaycache.New(64<<20, func(*table.Exchange) {})}
	store.Executor = query.NewExecutor(querytest.SourceFunc(func(context.Context, *rowfilter.Matcher) (query.Snapshot, error) {
		partitions := []query.Partition{querytest.NewPartition("rows", store.rows)}
		return query.Snapshot{Partitions: partitions, Unreadable: store.unreadable}, store.err
	}))
	return store
}

func (s *memoryStore) Select(ctx context.Context, q table.Query) iter.Seq2[*table.Exchange, error] {
	s.queriesMu.Lock()
	defer s.queriesMu.Unlock()
	s.queries = append(s.queries, q)
	return s.Executor.Select(ctx, q)
}

func (s *memoryStore) Completeness(_ context.Context, since time.Time) ([]completeness.Summary, error) {
	isEarlier := func(c completeness.Summary) bool { return !c.Day.AddDate(0, 0, 1).After(since) }
	return slices.DeleteFunc(slices.Clone(s.summaries), isEarlier), s.err
}

func (s *memoryStore) Erase(context.Context, erasure.Request) (erasure.Result, error) {
	panic("the web UI must not erase")
}

func (s *memoryStore) Removals(context.Context) (table.Removals, error) {
	return s.removals, nil
}

func (s *memoryStore) ServerInfo(context.Context) (table.ServerInfo, error) {
	return table.ServerInfo{Servers: 1}, s.err
}

func (s *memoryStore) Models(context.Context) ([]table.Model, error) {
	return s.models, s.err
}

// newExchange returns a successful exchange. Exchange n happens n seconds after the time an hour before now.
func newExchange(n int, path, request, response string) *table.Exchange {
	x := &table.Exchange{
		Time:          table.NewTimestamp(now.Add(-time.Hour + time.Duration(n)*time.Second)),
		CorrelationID: fmt.Sprintf("id/%04d", n),
		Namespace:     "default",
		Service:       "my-model",
		Source:        "my-model-predictor",
		Method:        http.MethodPost,
		Path:          path,
		Status:        http.StatusOK,
		Failed:        new(false),
		RequestType:   "application/json",
		RequestBytes:  new(int64(len(request))),
		ResponseType:  "application/json",
		ResponseBytes: new(int64(len(response))),
	}
	x.SetRequestBody([]byte(request))
	x.SetResponseBody([]byte(response))
	decode.Bodies(x)
	return x
}

func newChat(n int, input, output string) *table.Exchange {
	return newExchange(n, chatPath, chatRequest(input), chatResponse(output))
}

// newTurn returns a chat with 10 input tokens and 1 output token.
func newTurn(n int, conversationID, input, output string) *table.Exchange {
	x := newChat(n, input, output)
	x.ConversationID = conversationID
	x.InputTokens, x.OutputTokens = new(int64(10)), new(int64(1))
	return x
}

func chatRequest(input string) string {
	return `{"messages":[{"role":"user","content":` + quoteJSON(input) + `}]}`
}

func chatResponse(output string) string {
	return `{"choices":[{"message":{"content":` + quoteJSON(output) + `}}]}`
}

func quoteJSON(text string) string {
	quoted, _ := json.Marshal(text)
	return string(quoted)
}

func pathOf(x *table.Exchange) string {
	return "/exchange/" + url.PathEscape(x.Key().String())
}

// client calls a UI without a network.
type client struct {
	t       *testing.T
	handler http.Handler
	header  http.Header
}

func newClient(t *testing.T, store *memoryStore) client {
	options := web.Options{Store: store, Replays: store.replays, AllowLoopback: true, Now: fixedClock}
	return client{t: t, handler: web.New(options)}
}

func (c client) do(method, target string, form url.Values) page {
	request := httptest.NewRequestWithContext(c.t.Context(), method, target, strings.NewReader(form.Encode()))
	maps.Copy(request.Header, c.header)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	recorder := httptest.NewRecorder()
	c.handler.ServeHTTP(recorder, request)
	return page{t: c.t, url: target, status: recorder.Code, header: recorder.Header(), body: recorder.Body.String()}
}

// get follows a redirect. The page must have status 200 and, if it has a layout, must be rendered to its end.
func (c client) get(target string) page {
	c.t.Helper()
	p := c.do(http.MethodGet, target, nil)
	if p.status == http.StatusSeeOther {
		p = c.do(http.MethodGet, p.header.Get("Location"), nil)
	}
	p.assertStatus(http.StatusOK)
	if strings.Contains(p.body, "<!doctype html>") {
		p.assertContains("</html>")
	}
	return p
}

// submit posts a form, and follows a redirect.
func (c client) submit(target string, form url.Values) page {
	c.t.Helper()
	p := c.do(http.MethodPost, target, form)
	if p.status == http.StatusSeeOther {
		return c.get(p.header.Get("Location"))
	}
	return p
}

type page struct {
	t      *testing.T
	url    string
	status int
	header http.Header
	body   string
}

// findAll returns the first group of each match, unescaped.
func (p page) findAll(pattern string) []string {
	var texts []string
	for _, match := range regexp.MustCompile("(?s)"+pattern).FindAllStringSubmatch(p.body, -1) {
		texts = append(texts, html.UnescapeString(match[1]))
	}
	return texts
}

// find returns the first result of findAll, or "".
func (p page) find(pattern string) string {
	return append(p.findAll(pattern), "")[0]
}

func (p page) rowInputs() []string {
	return p.findAll(`class="row-input"[^>]*>(.*?)</a>`)
}

func (p page) rowURLs() []string {
	return p.findAll(`class="row-input"[^>]*href="([^"]*)"`)
}

// headerURL returns the link of a header of the list.
func (p page) headerURL(label string) string {
	return p.find(`href="([^"]*)">` + label + `</a></th>`)
}

func (p page) nextURL() string {
	return p.find(`rel="next" href="([^"]*)"`)
}

func (p page) assertStatus(want int) {
	p.t.Helper()
	if p.status != want {
		p.t.Fatalf("%.100s: got status %d, want %d:\n%.5000s", p.url, p.status, want, p.body)
	}
}

func (p page) assertContains(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		if !strings.Contains(p.body, text) {
			p.t.Errorf("%.100s does not contain %q:\n%.5000s", p.url, text, p.body)
		}
	}
}

func (p page) assertLacks(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		if strings.Contains(p.body, text) {
			p.t.Errorf("%.100s contains %q:\n%.5000s", p.url, text, p.body)
		}
	}
}

func assertEqual[T any](t *testing.T, name string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("%s (-want, +got):\n%s", name, diff)
	}
}
