/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestOutcomes(t *testing.T) {
	const start = `{"specversion":"1.0","id":"1","source":"fraud","type":"io.kubeflow.serving.inference.request"`
	structured := func(fields string) *http.Request { return structuredRequest(start + fields + "}") }
	binary := func(change func(*http.Request)) *http.Request {
		r := binaryRequest(t, newEvent(table.KindRequest, 1, predictPath, "{}"))
		change(r)
		return r
	}
	withHeader := func(name, value string) *http.Request {
		return binary(func(r *http.Request) { r.Header.Set(name, value) })
	}
	withBody := func(body io.Reader, contentLength int64) *http.Request {
		return binary(func(r *http.Request) { r.Body, r.ContentLength = io.NopCloser(body), contentLength })
	}
	long := strings.Repeat("a", 2*MaxHeaderBytes)
	const malformed = "invalid/malformed"

	for name, test := range map[string]struct {
		request     *http.Request
		wantStatus  int
		wantCounter string
	}{
		"binary mode":     {binary(func(*http.Request) {}), 200, "accepted"},
		"largest body":    {withBody(letters(table.MaxEventBytes), table.MaxEventBytes), 200, "accepted"},
		"body too large":  {withBody(letters(table.MaxEventBytes+1), -1), 413, "invalid/too_large"},
		"broken body":     {withBody(iotest.ErrReader(io.ErrUnexpectedEOF), 2), 400, malformed},
		"foreign type":    {withHeader("Ce-Type", "com.example.test"), 200, "ignored"},
		"unknown kind":    {withHeader("Ce-Type", "io.kubeflow.serving.inference.other"), 200, "ignored"},
		"no ID":           {withHeader("Ce-Id", ""), 400, malformed},
		"invalid time":    {withHeader("Ce-Time", "noon"), 400, malformed},
		"invalid name":    {withHeader("Ce-My-Team", "risk"), 400, malformed},
		"not an event":    {httptest.NewRequest(http.MethodPost, "/", strings.NewReader("{}")), 400, malformed},
		"not a POST":      {httptest.NewRequest(http.MethodGet, "/", nil), 405, ""},
		"structured":      {structured(`,"data":{"instances":[[1],[2]]}`), 200, "accepted"},
		"long data":       {structured(`,"data":{"text":"` + long + `"}`), 200, "accepted"},
		"long base64":     {structured(`,"data_base64":"` + long + `"`), 200, "accepted"},
		"echo":            {structured(``), 200, "ignored"},
		"echo of media":   {structured(`,"omitted":"media"`), 200, "ignored"},
		"echo of history": {structured(`,"omitted":"history"`), 200, "ignored"},
		"marked as empty": {structured(`,"emptybody":"true"`), 200, "accepted"},
		"empty in KServe": {structured(`,"datacontenttype":"application/json"`), 200, "accepted"},
		"short attribute": {structured(`,"data":{},"team":"` + long[:1<<10] + `"`), 200, "accepted"},
		"long attribute":  {structured(`,"team":"` + long + `"`), 400, malformed},
		"list attribute":  {structured(`,"team":["risk"]`), 400, malformed},
		"list as base64":  {structured(`,"data_base64":["aaaa"]`), 400, malformed},
		"truncated JSON":  {structuredRequest(start + `,"data":`), 400, malformed},
		"not an object":   {structuredRequest(`[]`), 400, malformed},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, PipelineOptions{})
			if w := f.serve(test.request); w.Code != test.wantStatus {
				t.Errorf("status = %d, want %d: %s", w.Code, test.wantStatus, w.Body)
			}
			wantCounts := map[string]int{test.wantCounter: 1}
			delete(wantCounts, "")
			f.requireCounts(wantCounts)
			if got := len(f.appender.events); got != wantCounts["accepted"] {
				t.Errorf("%d events were appended", got)
			}
		})
	}
}

func TestAllEntryPointsGiveTheSameEvent(t *testing.T) {
	for _, size := range []int{0, 1, smallEventBytes - 1, smallEventBytes, smallEventBytes + 1, 5 * smallEventBytes} {
		var data strings.Builder
		for i := range size {
			data.WriteByte(byte('a' + i%23))
		}
		event := newEvent(table.KindResponse, 1, predictPath, data.String())
		event.SetDataContentType("text/plain")
		f := newFixture(t, PipelineOptions{})
		want := f.ingest(event)
		if want.Exchange.Response != data.String() {
			t.Fatalf("%d bytes: the body changed", size)
		}

		structured, err := event.MarshalJSON()
		if err != nil {
			t.Fatal(err)
		}
		chunked := binaryRequest(t, event)
		chunked.ContentLength = -1
		for mode, r := range map[string]*http.Request{
			"binary":     binaryRequest(t, event),
			"chunked":    chunked,
			"structured": structuredRequest(string(structured)),
		} {
			f.serve(r)
			if diff := cmp.Diff(want, f.takeEvent()); diff != "" {
				t.Errorf("%d bytes, %s (-want +got):\n%s", size, mode, diff)
			}
		}
	}
}

func TestFailureToAppendIsRetryable(t *testing.T) {
	f := newFixture(t, PipelineOptions{})
	f.appender.err = errors.New("disk /data is full")
	event := newEvent(table.KindRequest, 1, predictPath, "{}")

	w := f.serve(binaryRequest(t, event))
	if w.Code != http.StatusServiceUnavailable || strings.Contains(w.Body.String(), "/data") {
		t.Errorf("response = %d %q, want 503 without details", w.Code, w.Body)
	}
	if err := f.Ingest(t.Context(), event); !errors.Is(err, f.appender.err) {
		t.Errorf("Ingest() = %v, want the Appender's error", err)
	}
	f.requireCounts(map[string]int{"rejected": 2})
}

func TestIngestValidatesAndCopies(t *testing.T) {
	f := newFixture(t, PipelineOptions{})
	event := newEvent(table.KindRequest, 1, predictPath, "[1]")
	stored := f.ingest(event)
	event.DataEncoded[1] = '2'
	if stored.Exchange.Request != "[1]" {
		t.Errorf("request = %s, want [1]", stored.Exchange.Request)
	}

	event.SetSource("")
	if err := f.Ingest(t.Context(), event); err == nil {
		t.Error("an event without a source was accepted")
	}
	f.requireCounts(map[string]int{"accepted": 1, "invalid/malformed": 1})
}

func TestArrivalsAreTrackedForEachSidecar(t *testing.T) {
	f := newFixture(t, PipelineOptions{})
	f.ingest(newEvent(table.KindResponse, 2, predictPath, "{}"))
	f.ingest(newEvent(table.KindRequest, 1, predictPath, "{}"))
	f.ingest(newEvent(table.KindReport, 5, "", "{}"))
	f.ingest(newEvent(table.KindRequest, 1, predictPath, "{}", "agentinstance", "agent-2"))
	f.ingest(newEvent(table.KindReport, 1, "", "{}", "agentinstance", "only-reports"))

	want := map[string]uint64{cloudevent.InstanceDigest("agent-1"): 4, cloudevent.InstanceDigest("agent-2"): 1}
	if got := f.Arrivals(); !maps.Equal(got, want) {
		t.Errorf("got arrivals %v, want %v", got, want)
	}
}
