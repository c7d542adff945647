/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/spool"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// The sink refuses the request and takes the response, so the shutdown soon gives up.
func TestLastReportCountsWhatAShutdownLoses(t *testing.T) {
	for name, test := range map[string]struct {
		hasSpool, hangs       bool
		wantReports, wantLost uint64
	}{
		"no spool":              {wantReports: 2, wantLost: 1},
		"a persistent spool":    {hasSpool: true, wantReports: 1},
		"the last report hangs": {hangs: true, wantReports: 1, wantLost: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			sink := agenttest.NewSink(t, agenttest.WithResponder(func(a agenttest.Attempt, w http.ResponseWriter, r *http.Request) {
				switch {
				case a.Event.Kind() == "request":
					w.WriteHeader(http.StatusForbidden)
				case test.hangs && strings.Contains(string(a.Event.Data()), `"shutdown"`):
					select {
					case <-r.Context().Done():
					case <-t.Context().Done():
					}
					w.WriteHeader(http.StatusGatewayTimeout)
				}
			}))
			config := agentconfig.Default()
			config.Settings.Sink.URL = sink.URL
			if test.hasSpool {
				if config.SpoolDir = t.TempDir(); !spool.IsPersistent(config.SpoolDir) {
					t.Skip("the temporary directory is an emptyDir")
				}
			}
			c := capture.New(config, nil, capture.Environment{Logger: zap.NewNop(), DrainTimeout: time.Second})
			go c.Run(t.Context())
			client := http.Client{Transport: c.Transport(http.DefaultTransport)}
			response, err := client.Post(agenttest.Serve(t, agenttest.Predictor()).URL, "application/json", strings.NewReader("{}"))
			if err != nil {
				t.Fatal(err)
			}
			agenttest.ReadAll(t, response)
			response.Body.Close()
			agenttest.Eventually(t, "the refusal", func() bool { return c.Status().Events.Retried > 0 })
			c.Drain()

			var reports uint64
			var last capture.ReportData
			for _, e := range sink.Events() {
				if e.Kind() == "report" && json.Unmarshal(e.Data(), &last) == nil {
					reports++
				}
			}
			if lost := c.Status().Events.Lost["shutdown"]; reports != test.wantReports || lost != test.wantLost {
				t.Fatalf("got %d reports and %d lost events, want %d and %d", reports, lost, test.wantReports, test.wantLost)
			}
			if reports == 2 && (!last.Final || last.Lost["shutdown"] != 1 || last.Pending != 0 || last.Numbered != 3) {
				t.Errorf("got the last report %+v, want it to be final, with one of three events lost", last)
			}
		})
	}
}
