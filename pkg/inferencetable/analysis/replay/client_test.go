/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

// echoRequest responds with the request line, the headers other than Host, Connection and Content-Length,
// and the body.
func echoRequest(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	r.Header.Del("Connection")
	r.Header.Del("Content-Length")
	fmt.Fprintf(w, "%s %s %v %s%s", r.Method, r.RequestURI, r.Header, strings.Join(r.TransferEncoding, ""), body)
}

func TestRequestsAreSentAsRecorded(t *testing.T) {
	const jsonHeader = "map[Content-Type:[application/json]]"
	server := serve(t, echoRequest)
	for name, test := range map[string]struct {
		recorded table.Exchange
		basePath string
		endpoint Endpoint
		want     string
	}{
		"default method and type": {
			recorded: table.Exchange{Path: "/v1/a", Request: "{}"},
			want:     "POST /v1/a " + jsonHeader + " {}",
		},
		"method, query and type": {
			recorded: table.Exchange{Method: "PUT", Path: "/a", Query: "version=1&b", RequestType: "text/csv", Request: "1"},
			want:     "PUT /a?version=1&b map[Content-Type:[text/csv]] 1",
		},
		"no body":           {recorded: table.Exchange{Path: "/a"}, want: "GET /a map[] "},
		"POST without body": {recorded: table.Exchange{Method: "POST", Path: "/a"}, want: "POST /a map[] "},
		"base URL with /v1": {recorded: table.Exchange{Path: "/v1/a"}, basePath: "/v1", want: "GET /v1/a map[] "},
		"base URL with a prefix and /v1": {
			recorded: table.Exchange{Path: "/v1/a"}, basePath: "/api/v1", want: "GET /api/v1/a map[] ",
		},
		"base URL with a prefix": {
			recorded: table.Exchange{Path: "/v1/a"}, basePath: "/my%2Fgateway/",
			want: "GET /my%2Fgateway/v1/a map[] ",
		},
		"another model": {
			recorded: table.Exchange{Path: predictPath, Request: `{"a":{"model":"m"}, "model" : "m","b":1.0}`},
			endpoint: Endpoint{Model: "n"},
			want:     "POST /v1/models/n:predict " + jsonHeader + ` {"a":{"model":"m"}, "model" : "n","b":1.0}`,
		},
		"WebSocket turn": {
			recorded: table.Exchange{Path: "/a", Request: `{"type":"response.create","stream_id":"s","model":"m"}`},
			endpoint: Endpoint{Model: "n"},
			want:     "POST /a " + jsonHeader + ` {"model":"n","stream":true}`,
		},
		"binary tensors": {
			recorded: table.Exchange{Path: "/a", RequestBinary: []byte("{}\x01"), RequestJSONBytes: new(int64(2))},
			want:     "POST /a map[Content-Type:[application/json] Inference-Header-Content-Length:[2]] {}\x01",
		},
		"headers": {
			recorded: table.Exchange{Path: "/a", Request: "{}"},
			endpoint: Endpoint{Header: http.Header{"Authorization": {"key"}, "content-type": {"text/plain"}}},
			want:     "POST /a map[Authorization:[key] Content-Type:[text/plain]] {}",
		},
		"path that names a host": {recorded: table.Exchange{Path: "@127.0.0.1:9/a"}, want: "GET / map[] "},
	} {
		test.endpoint.URL = mustParseURL(t, server.URL.String()+test.basePath)
		result := New(Options{Target: test.endpoint}).Send(t.Context(), &test.recorded)
		if got := result.Replayed.Response; got != test.want {
			t.Errorf("%s: failure %v\n got %s\nwant %s", name, result.Failure, got, test.want)
		}
	}
}

func TestEachRequestHasANewID(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header.Get("X-Request-Id")) })
	replayer := New(Options{Target: server})
	recorded := &table.Exchange{CorrelationID: "c-1", RequestID: "r-1", Path: "/a", Request: "{}"}
	seen := map[string]bool{"": true, recorded.RequestID: true}
	for range 2 {
		id := replayer.Send(t.Context(), recorded).Replayed.Response
		if seen[id] {
			t.Errorf("got the request ID %q, want a new one", id)
		}
		seen[id] = true
	}
}

func TestRequestNamesItsOrigin(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header.Get("X-Sidenote-Derived-From"))
	})
	recorded := &table.Exchange{CorrelationID: "c-1", Path: "/a", Request: "{}"}
	if got := New(Options{Target: server}).Send(t.Context(), recorded).Replayed.Response; got != "c-1" {
		t.Errorf("got the origin %q, want c-1", got)
	}
}

func TestPathsAreSentByteForByte(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RequestURI) })
	replayer := New(Options{Target: server})
	for path, wantPrefix := range map[string]string{
		"/v2/models/org%2Fm/infer?a=%zz&b": "",
		"/v1/models/a|ü:predict":           "",
		"/a?":                              "",
		"//x/../y%2f//":                    "",
		"//a|ü":                            server.URL.String(),
	} {
		if got := replayer.Send(t.Context(), newExchange(path, "1", "1")).Replayed.Response; got != wantPrefix+path {
			t.Errorf("%s was sent as %s", path, got)
		}
	}
}

func TestRedirectsAndForbiddenAddressesAreNotCalled(t *testing.T) {
	other := serve(t, func(_ http.ResponseWriter, r *http.Request) { t.Errorf("%s was called", r.Host) }).URL
	redirecting := serve(t, http.RedirectHandler(other.String(), http.StatusPermanentRedirect).ServeHTTP)
	forbidden := Endpoint{URL: mustParseURL(t, "http://0.0.0.0:"+other.Port())}

	endpoints := map[string]Endpoint{"308": redirecting, egress.ErrForbiddenAddress.Error(): forbidden}
	for wantKind, endpoint := range endpoints {
		result := New(Options{Target: endpoint}).Send(t.Context(), newExchange("/", "1", "1"))
		if result.Failure == nil || result.Failure.Kind != wantKind {
			t.Errorf("target %s: got failure %v, want %s", endpoint.URL, result.Failure, wantKind)
		}
	}
}

func TestUntrustedCertificateIsAFailure(t *testing.T) {
	server := httptest.NewTLSServer(respondWith("1"))
	defer server.Close()
	replayer := New(Options{Target: Endpoint{URL: mustParseURL(t, server.URL)}})
	failure := replayer.Send(t.Context(), newExchange("/", "1", "1")).Failure
	if failure == nil || !strings.Contains(failure.Kind, "x509") {
		t.Errorf("got failure %v, want one about the certificate", failure)
	}
}

// respondRaw writes bytes instead of a response, and closes the connection.
func respondRaw(raw string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		conn, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			fmt.Fprint(conn, raw)
			conn.Close()
		}
	}
}

func TestUnusableResponsesAreFailures(t *testing.T) {
	const statusOK = "HTTP/1.1 200 OK\r\n"
	endless := func(w http.ResponseWriter, _ *http.Request) {
		chunk := make([]byte, 1<<20)
		for range 2 * table.MaxEventBytes / len(chunk) {
			if _, err := w.Write(chunk); err != nil {
				return
			}
		}
	}
	for name, test := range map[string]struct {
		handler http.HandlerFunc
		want    string
	}{
		"no response":       {respondRaw(""), "connection closed before the response"},
		"short body":        {respondRaw(statusOK + "Content-Length: 9\r\n\r\n1"), "truncated response"},
		"no last chunk":     {respondRaw(statusOK + "Transfer-Encoding: chunked\r\n\r\n1\r\n1\r\n"), "truncated response"},
		"not HTTP":          {respondRaw("secret\r\n\r\n"), "malformed HTTP response"},
		"upgrade":           {respondRaw("HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: a\r\n\r\nbytes"), "101"},
		"too large":         {endless, "response too large"},
		"error status":      {respondRaw("HTTP/1.1 503 No\r\n\r\nnot  ready\n"), "503 not ready"},
		"error in the body": {respondWith(`{"error":{"type":"overloaded","message":"busy"}}`), "200 with an error in the body: busy"},
	} {
		replayer := New(Options{Target: serve(t, test.handler)})
		result := replayer.Send(t.Context(), newExchange(chatPath, chatRequest, chatResponse("Paris")))
		if result.Failure == nil || result.Failure.Error() != test.want {
			t.Errorf("%s: got failure %v, want %s", name, result.Failure, test.want)
		}
		if !result.Replayed.HasFailed() || result.Replayed.Outcome != OutcomeFailed {
			t.Errorf("%s: got outcome %q, want a failed exchange", name, result.Replayed.Outcome)
		}
	}
}

func TestRequestThatMayHaveBeenProcessedIsNotRepeated(t *testing.T) {
	for name, test := range map[string]struct {
		method, body string
		header       http.Header
	}{
		"POST":            {method: "POST", body: "1"},
		"GET":             {method: "GET"},
		"GET with a body": {method: "GET", body: "1"},
		"idempotency key": {method: "POST", body: "1", header: http.Header{"Idempotency-Key": {"1"}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			// The first request leaves a connection that could be reused, and the second crashes the server.
			requests := 0
			options := Options{Target: Endpoint{Header: test.header}}
			replayer := newInMemoryReplayer(t, options, func(w http.ResponseWriter, r *http.Request) {
				if requests++; requests > 1 {
					respondRaw("")(w, r)
				}
			})
			x := newExchange("/", test.body, "")
			x.Method = test.method
			first := replayer.Send(t.Context(), x)
			synctest.Wait()
			second := replayer.Send(t.Context(), x)
			if first.Failure != nil || second.Failure == nil || requests != 2 {
				t.Errorf("%s: got failures %v and %v in %d requests, want 2", name, first.Failure, second.Failure, requests)
			}
		})
	}
}

func TestRetries(t *testing.T) {
	// synctest's clock starts at midnight on 1 January 2000.
	const inTenSeconds = "Sat, 01 Jan 2000 00:00:10 GMT"
	for name, test := range map[string]struct {
		status      int
		retryAfter  string
		refusals    int
		wantSeconds []int
		wantStatus  int64
	}{
		"429 backs off":            {429, "", 3, []int{0, 1, 3, 7}, 200},
		"429 with seconds":         {429, "5", 1, []int{0, 5}, 200},
		"429 with no delay":        {429, "0", 1, []int{0, 1}, 200},
		"429 until the timeout":    {429, "", 99, []int{0, 1, 3, 7, 15, 31}, 429},
		"delay beyond the timeout": {429, "3600", 1, []int{0}, 429},
		"delay beyond int64":       {429, strings.Repeat("9", 400), 1, []int{0}, 429},
		"distant date":             {503, "Fri, 31 Dec 9999 23:59:59 GMT", 1, []int{0}, 503},
		"negative delay":           {429, "-5", 1, []int{0, 1}, 200},
		"503 with seconds":         {503, "25", 99, []int{0, 25, 50}, 503},
		"503 with a date":          {503, inTenSeconds, 1, []int{0, 10}, 200},
		"503 without Retry-After":  {503, "", 1, []int{0}, 503},
		"500":                      {500, "1", 1, []int{0}, 500},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			var seconds []int
			replayer := newInMemoryReplayer(t, Options{Timeout: time.Minute}, func(w http.ResponseWriter, r *http.Request) {
				seconds = append(seconds, int(time.Since(start).Seconds()))
				_, _ = io.Copy(io.Discard, r.Body)
				w.WriteHeader(http.StatusEarlyHints)
				if len(seconds) <= test.refusals {
					w.Header().Set("Retry-After", test.retryAfter)
					w.WriteHeader(test.status)
				}
			})
			replayed := replayer.Send(t.Context(), newExchange("/", "1", "1")).Replayed
			if !slices.Equal(seconds, test.wantSeconds) || replayed.Status != test.wantStatus {
				t.Errorf("%s: got status %d after attempts at %v, want %d after %v",
					name, replayed.Status, seconds, test.wantStatus, test.wantSeconds)
			}
			if *replayed.DurationMS != 0 {
				t.Errorf("%s: the duration of %d ms includes the waits", name, *replayed.DurationMS)
			}
		})
	}
}

func TestTimeoutCoversTheBody(t *testing.T) {
	for _, sendsHeader := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			replayer := newInMemoryReplayer(t, Options{Timeout: time.Minute}, func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				if sendsHeader {
					_ = http.NewResponseController(w).Flush()
				}
				<-r.Context().Done()
			})
			result := replayer.Send(t.Context(), newExchange("/", "1", "1"))
			isTimeout := result.Failure != nil && result.Failure.Kind == "timeout"
			if !isTimeout || *result.Replayed.DurationMS != 60_000 {
				t.Errorf("got %v after %d ms, want a timeout", result.Failure, *result.Replayed.DurationMS)
			}
		})
	}
}

func TestStreamedResponseBecomesAnExchange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replayer := newInMemoryReplayer(t, Options{}, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.Header().Set("Content-Type", "text/event-stream")
			for _, frame := range []string{
				`{"model":"large","choices":[{"delta":{"content":"In"}}]}`,
				`{"choices":[{"delta":{"content":" Paris"},"finish_reason":"stop"}]}`,
				`{"choices":[],"usage":{"prompt_tokens":12,"completion_tokens":3}}`,
				`[DONE]`,
			} {
				_ = http.NewResponseController(w).Flush()
				time.Sleep(100 * time.Millisecond)
				fmt.Fprintf(w, "data: %s\n\n", frame)
			}
		})
		recorded := newExchange(chatPath, chatRequest, chatResponse("In Paris"))
		recorded.Time, recorded.CorrelationID = 1, "id"
		recorded.UserID, recorded.ConversationID = "user", "conversation"
		recorded.Metadata = map[string]string{"team": "risk"}

		x := replayer.Send(t.Context(), recorded).Replayed
		got := fmt.Sprintln(x.Key(), x.UserID, x.ConversationID, x.Metadata, x.Service, x.Source, x.Input,
			x.Status, x.Model, x.Output, x.FinishReason,
			*x.InputTokens, *x.OutputTokens, x.CachedTokens, *x.FirstChunkMS, *x.DurationMS, x.Outcome)
		want := "1-id user conversation map[team:risk] old-model new-model Where? 200 large " +
			"In Paris stop 12 3 <nil> 100 400 same\n"
		if got != want {
			t.Errorf("\n got %swant %s", got, want)
		}
	})
}

// llama.cpp and uvicorn close a connection without announcing it, and the next request can cross that.
func TestRequestDoesNotFailBecauseOfTheOneBefore(t *testing.T) {
	for name, test := range map[string]struct {
		status      int
		contentType string
	}{
		"after a success":       {200, "application/json"},
		"after an event stream": {200, "text/event-stream; charset=utf-8"},
		"after an exception":    {500, "text/plain"},
	} {
		var usedConnections sync.Map
		replayer := newInMemoryReplayer(t, Options{}, func(w http.ResponseWriter, r *http.Request) {
			if _, isReused := usedConnections.LoadOrStore(r.Context().Value(connKey{}), true); isReused {
				respondRaw("")(w, r)
				return
			}
			w.Header().Set("Content-Type", test.contentType)
			w.WriteHeader(test.status)
			fmt.Fprint(w, "1")
		})
		for range 3 {
			result := replayer.Send(t.Context(), newExchange("/", "1", "1"))
			if result.Replayed.Status != int64(test.status) {
				t.Errorf("%s: got failure %v, want status %d", name, result.Failure, test.status)
			}
		}
	}
}
