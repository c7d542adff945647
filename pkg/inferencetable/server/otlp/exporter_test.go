/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package otlp

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/trace/v1"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/protobuf/proto"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink/outbox"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

func hang(_ http.ResponseWriter, r *http.Request) {
	<-r.Context().Done()
}

func respond(status int, retryAfter, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", retryAfter)
		w.Header().Set("Location", "http://elsewhere")
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

func lostSpansMetric(t *testing.T, registry *prometheus.Registry) uint64 {
	t.Helper()
	families, err := registry.Gather()
	if err != nil || len(families) != 1 || families[0].GetName() != "sidenote_table_spans_lost_total" {
		t.Fatalf("got the metrics %v, %v", families, err)
	}
	return uint64(families[0].Metric[0].Counter.GetValue())
}

func TestResponsesOfTheBackend(t *testing.T) {
	rejection, err := proto.Marshal(&collectorpb.ExportTraceServiceResponse{
		PartialSuccess: &collectorpb.ExportTracePartialSuccess{RejectedSpans: 7, ErrorMessage: "secret"},
	})
	if err != nil {
		t.Fatal(err)
	}
	type script = []http.HandlerFunc
	status := func(code int) http.HandlerFunc { return respond(code, "", "secret") }

	// The last response of a script repeats. A case with wantLog loses its span.
	for name, test := range map[string]struct {
		responses   script
		wantSeconds []float64
		wantLog     string
	}{
		"success in JSON": {script{respond(200, "", `{"partialSuccess":{}}`)}, []float64{0}, ""},
		"busy at first": {
			script{status(503), status(429), status(502), status(504), status(200)},
			[]float64{0, 0.25, 0.75, 1.75, 3.75}, "",
		},
		"Retry-After":       {script{respond(429, "2", ""), status(200)}, []float64{0, 2}, ""},
		"short Retry-After": {script{respond(429, "0", ""), status(200)}, []float64{0, 0.25}, ""},
		"long Retry-After":  {script{respond(503, "86400", ""), status(200)}, []float64{0, 32}, ""},
		"timeout":           {script{hang, status(200)}, []float64{0, 10.25}, ""},
		"always busy": {
			script{status(503)}, []float64{0, 0.25, 0.75, 1.75, 3.75, 7.75, 15.75, 31.75, 63.75}, "overloaded",
		},
		"wrong key":       {script{status(401)}, []float64{0}, "status 401"},
		"server error":    {script{status(500)}, []float64{0}, "status 500"},
		"redirect":        {script{status(308)}, []float64{0}, "redirect"},
		"partial success": {script{respond(200, "", string(rejection))}, []float64{0}, "rejected"},
	} {
		synctest.Test(t, func(t *testing.T) {
			core, logs := observer.New(zap.InfoLevel)
			registry := prometheus.NewRegistry()
			start := time.Now()
			var seconds []float64
			options := Options{Logger: zap.New(core), Registerer: registry}
			exporter := startExporter(t, options, func(w http.ResponseWriter, r *http.Request) {
				seconds = append(seconds, time.Since(start).Seconds())
				test.responses[min(len(seconds), len(test.responses))-1](w, r)
			})
			exporter.Export(newChat())
			time.Sleep(time.Hour)
			exporter.Close()

			want := Stats{Total: 1, Exported: 1}
			if test.wantLog != "" {
				want = Stats{Total: 1, Lost: 1}
			}
			if got := exporter.Stats(); got != want || lostSpansMetric(t, registry) != want.Lost {
				t.Errorf("%s: got %+v and %d in the metric, want %+v", name, got, lostSpansMetric(t, registry), want)
			}
			if !slices.Equal(seconds, test.wantSeconds) {
				t.Errorf("%s: got requests after %v s, want %v", name, seconds, test.wantSeconds)
			}
			if logged := loggedErrors(logs); !strings.Contains(logged, test.wantLog) || strings.Contains(logged, "secret") {
				t.Errorf("%s: logged %q, want %q without the response", name, logged, test.wantLog)
			}
		})
	}
}

func loggedErrors(logs *observer.ObservedLogs) string {
	var text strings.Builder
	for _, entry := range logs.All() {
		fmt.Fprintln(&text, entry.Message, entry.ContextMap())
	}
	return text.String()
}

func TestEachOutageIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		var status int
		exporter := startExporter(t, Options{Logger: zap.New(core)}, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
		})
		for _, status = range []int{500, 500, 200, 500, 500} {
			exporter.Export(newChat())
			synctest.Wait()
		}
		if got := exporter.Stats(); logs.Len() != 2 || got != (Stats{Total: 5, Exported: 1, Lost: 4}) {
			t.Errorf("got %+v and the log:\n%s", got, loggedErrors(logs))
		}
	})
}

func TestQueueIsBoundedWhileTheBackendHangs(t *testing.T) {
	long := strings.Repeat("x", maxPendingBytes/8)
	for name, test := range map[string]struct {
		row            table.Exchange
		includeContent bool
		exports        uint64
		wantLost       uint64
	}{
		"small rows":            {table.Exchange{}, false, maxPendingBytes/minRowBytes + 2, 2},
		"long outputs":          {table.Exchange{Output: long}, true, 9, 2},
		"long labels":           {table.Exchange{SessionID: long}, false, 9, 2},
		"long responses":        {table.Exchange{Response: long}, true, 9, 2},
		"content is not needed": {table.Exchange{Request: long, Response: long, Input: long, Output: long}, false, 9, 0},
		"reasoning is not kept": {table.Exchange{Reasoning: long, SearchText: long}, true, 9, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			exporter := startExporter(t, Options{IncludeContent: test.includeContent}, hang)
			start := time.Now()
			for n := range test.exports {
				exporter.Export(&test.row)
				if n == 0 {
					synctest.Wait()
				}
			}
			if got := exporter.Stats(); time.Since(start) != 0 || got != (Stats{Total: test.exports, Lost: test.wantLost}) {
				t.Errorf("%s: got %+v after %v, want %d lost at once", name, got, time.Since(start), test.wantLost)
			}

			exporter.Close()
			if got := exporter.Stats(); time.Since(start) != outbox.CloseTimeout || got.Lost != test.exports {
				t.Errorf("%s: got %+v after Close took %v, want all lost", name, got, time.Since(start))
			}
		})
	}
}

func TestRowsAreBatchedAndFreeTheirRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := &fakeBackend{t: t}
		var batchSizes []int
		exporter := startExporter(t, Options{IncludeContent: true}, func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(time.Second)
			backend.spans = nil
			backend.ServeHTTP(w, r)
			batchSizes = append(batchSizes, len(backend.spans))
		})
		// The request counts toward the limits, but the span has only its readable form.
		row := &table.Exchange{RequestBinary: make([]byte, maxBatchWeight/4)}
		exporter.Export(row)
		synctest.Wait()
		for range 6 {
			exporter.Export(row)
		}
		exporter.Close()

		if want := []int{1, 4, 2}; !slices.Equal(batchSizes, want) || exporter.queue.Len() != 0 {
			t.Errorf("got batches of %v and %d pending rows, want %v and none", batchSizes, exporter.queue.Len(), want)
		}
		exporter.Export(row)
		if got := exporter.Stats(); got != (Stats{Total: 8, Exported: 7, Lost: 1}) {
			t.Errorf("got %+v, want only the span after Close lost", got)
		}
	})
}

func TestBurstPassesAProxyThatTakesOneMiB(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests := 0
		exporter := startExporter(t, Options{IncludeContent: true}, func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(time.Second)
			requests++
			if _, err := io.ReadAll(http.MaxBytesReader(w, r.Body, 1<<20)); err != nil {
				w.WriteHeader(http.StatusRequestEntityTooLarge)
			}
		})
		for n := range 200 {
			exporter.Export(&table.Exchange{Input: strings.Repeat("x", 20_000+n), Output: strings.Repeat("y", 20_000)})
		}
		time.Sleep(time.Hour)
		if got := exporter.Stats(); got.Exported != 200 || requests < 8 || requests > 20 {
			t.Errorf("got %+v in %d requests, want 200 spans in full batches", got, requests)
		}
	})
}

// restartingBackend is a transport that fails with each of its errors once.
type restartingBackend []error

func (b *restartingBackend) RoundTrip(*http.Request) (*http.Response, error) {
	if len(*b) == 0 {
		return httptest.NewRecorder().Result(), nil
	}
	err := (*b)[0]
	*b = (*b)[1:]
	return nil, err
}

func TestSpansSurviveARestartOfTheBackend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		backend := &restartingBackend{io.EOF, syscall.ECONNRESET, syscall.ECONNREFUSED, syscall.EHOSTUNREACH}
		exporter, err := newExporter(Options{Endpoint: "http://backend?key=secret", Logger: zap.New(core)}, backend)
		if err != nil {
			t.Fatal(err)
		}
		exporter.Export(newChat())
		time.Sleep(time.Hour)
		exporter.Close()
		if got := exporter.Stats(); got.Exported != 1 || logs.Len() != 1 || strings.Contains(loggedErrors(logs), "secret") {
			t.Errorf("got %+v, want the span and one warning without the URL. The log:\n%s", got, loggedErrors(logs))
		}
	})
}

func TestEndpointAndHeaders(t *testing.T) {
	for _, test := range []struct{ path, tracesHeaders, want string }{
		{"", "", "/v1/traces Basic a2V5"},
		{"/v1/traces", "", "/v1/traces Basic a2V5"},
		{"/api/otel/", "Authorization=other", "/api/otel/v1/traces other"},
	} {
		t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "X-Team=risk, Authorization=Basic%20a2V5, ")
		t.Setenv("OTEL_EXPORTER_OTLP_TRACES_HEADERS", test.tracesHeaders)
		requests := make(chan string, 1+maxRetries)
		backend := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			requests <- fmt.Sprint(r.URL.Path, " ", r.Header.Get("Authorization"), " ", r.Header.Get("Content-Type"))
		}))
		exporter, err := New(Options{Endpoint: backend.URL + test.path})
		if err != nil {
			t.Fatal(err)
		}
		exporter.Export(newChat())
		if got, want := <-requests, test.want+" application/x-protobuf"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		exporter.Close()
		backend.Close()
	}
}

func TestForbiddenAddressIsNotDialed(t *testing.T) {
	if proxy, _ := http.ProxyFromEnvironment(httptest.NewRequest("POST", "http://0.0.0.0:1", nil)); proxy != nil {
		t.Skip("the environment sets a proxy")
	}
	core, logs := observer.New(zap.InfoLevel)
	exporter, err := New(Options{Endpoint: "http://0.0.0.0:1?key=secret", Logger: zap.New(core)})
	if err != nil {
		t.Fatal(err)
	}
	exporter.Export(newChat())
	exporter.Close()
	logged := loggedErrors(logs)
	if !strings.Contains(logged, egress.ErrForbiddenAddress.Error()) || strings.Contains(logged, "secret") {
		t.Errorf("logged %q, want the forbidden address without the URL", logged)
	}
}

func TestInvalidOptionsAreNotQuoted(t *testing.T) {
	for _, test := range []struct{ endpoint, headers, want string }{
		{"localhost:4318", "", "--otlp"},
		{"localhost", "", "--otlp"},
		{"ftp://localhost", "", "--otlp"},
		{"http://", "", "--otlp"},
		{"http://key:secret@localhost:4318", "", "--otlp"},
		{"http://key:secret", "", "--otlp"},
		{"http://localhost", "Authorization: secret", "OTEL_EXPORTER_OTLP_HEADERS"},
		{"http://localhost", "My Key=secret", "OTEL_EXPORTER_OTLP_HEADERS"},
		{"http://localhost", "Key=secret%0Amore", "OTEL_EXPORTER_OTLP_HEADERS"},
		{"http://localhost", "Key=secret%", "OTEL_EXPORTER_OTLP_HEADERS"},
	} {
		t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", test.headers)
		_, err := New(Options{Endpoint: test.endpoint})
		if err == nil || !strings.HasPrefix(err.Error(), "invalid "+test.want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s with %q: got error %v, want one about %s", test.endpoint, test.headers, err, test.want)
		}
	}
}
