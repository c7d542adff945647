/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestHandlerSaysWhyItRefusesAllEvents(t *testing.T) {
	now := noon
	f := newFixture(t, PipelineOptions{}, func(options *Options) { options.Now = func() time.Time { return now } })
	assertRefusal := func(want string) {
		t.Helper()
		if got := f.Refusal(); !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("got the refusal %q, want %q", got, want)
		}
	}
	assertRefusal("")
	f.serve(httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader("{}")))
	assertRefusal("1 event in a row. The last one was not a valid CloudEvent")
	f.post("/", table.KindRequest)
	assertRefusal("")

	f.appender.err = syscall.ENOSPC
	f.post("/", table.KindRequest)
	now = now.Add(time.Hour)
	assertRefusal("")
	f.post("/", table.KindRequest)
	assertRefusal("2 events in a row. The last one could not be received or stored: no space left on device")

	f.options.Routes = &Routes{}
	f.post("/", table.KindRequest)
	assertRefusal("was not authorized: unknown route")
}
