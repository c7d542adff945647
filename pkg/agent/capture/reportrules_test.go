/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// followFile starts a Capture that follows a file. update replaces the file, and waits until the Capture has polled it.
func followFile(t *testing.T, sink *agenttest.Sink, settings string) (c *capture.Capture, update func(string)) {
	path := filepath.Join(t.TempDir(), "settings")
	write := func(settings string) {
		if err := os.WriteFile(path+".new", []byte(settings), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(path+".new", path); err != nil {
			t.Fatal(err)
		}
	}
	write(settings)
	config := agentconfig.Default()
	config.Settings.Sink.URL, config.SettingsURL = sink.URL, "file://"+path
	c = capture.New(config, nil, capture.Environment{Logger: zap.NewNop(), PollInterval: 10 * time.Millisecond})
	go c.Run(t.Context())
	agenttest.Eventually(t, "the first settings apply", func() bool { return !c.Status().Settings.Waiting })
	return c, func(settings string) {
		previous := c.Status().Settings.AppliedAt
		write(settings)
		agenttest.Eventually(t, "the settings apply", func() bool { return c.Status().Settings.AppliedAt != previous })
	}
}

type receivedReport struct {
	Numbered int
	Final    bool
	Rules    json.RawMessage
}

// receivedReports returns the reports in the order of their creation.
func receivedReports(t *testing.T, sink *agenttest.Sink, wantCount int) (reports []receivedReport) {
	t.Helper()
	for _, e := range sink.Events() {
		if e.Kind() == "report" {
			var report receivedReport
			if err := json.Unmarshal(e.Data(), &report); err != nil {
				t.Fatal(err)
			}
			reports = append(reports, report)
		}
	}
	if len(reports) != wantCount {
		t.Fatalf("got %d reports, want %d: %+v", len(reports), wantCount, reports)
	}
	slices.SortFunc(reports, func(a, b receivedReport) int { return a.Numbered - b.Numbered })
	return reports
}

func TestReportNamesRulesAndCountsSecrets(t *testing.T) {
	sink := agenttest.NewSink(t)
	c, _ := followFile(t, sink, `
mode: response
usageEvents: true
paths: [/secret]
payloadOptOutHeader: X-Secret
headers: {secret: X-Tenant}
sampling: {percent: 5, by: secret, of: Bodies, always: ["secret = 'secret'"]}
redact: {fields: [salary], values: [email], patterns: [SECRET=secret], keep: [secret@a.example], pseudonyms: [userid]}
`)
	c.Drain()
	const want = `{"payload":"All","mode":"response","usageEvents":true,"samplingPercent":5,"samplingOf":"Bodies",` +
		`"unconfirmed":false,"redact":{"default":["credentials"],"field":["salary"],"pseudonym_without_key":["userid"],` +
		`"value":["email"]},"patterns":1,"keep":1,"optOutHeaders":1,"samplingBy":1,"samplingAlways":1}`
	if got := string(receivedReports(t, sink, 1)[0].Rules); got != want {
		t.Errorf("got the rules %s, want %s", got, want)
	}
}

func TestReportCutsLongLists(t *testing.T) {
	const count = 2000
	var fields []string
	for i := range count {
		fields = append(fields, fmt.Sprint("größe", i))
	}
	sink := agenttest.NewSink(t)
	c, _ := followFile(t, sink, "{mode: response, sampling: {percent: 12.3456}, "+
		"redact: {values: [email], pseudonyms: [userid], fields: ["+strings.Join(fields, ",")+"]}}")
	c.Drain()

	encoded := receivedReports(t, sink, 1)[0].Rules
	var rules capture.ReportRules
	if err := json.Unmarshal(encoded, &rules); err != nil {
		t.Fatal(err)
	}
	listed := len(rules.Redact["field"]) + len(rules.Redact["default"])
	if len(encoded) > 1024 || listed+rules.Truncated != count+1 || len(rules.Redact["value"]) != 1 {
		t.Errorf("got %d bytes, want at most 1 KiB that account for each rule: %s", len(encoded), encoded)
	}
}

func TestEachSetOfRulesIsReported(t *testing.T) {
	sink := agenttest.NewSink(t)
	c, update := followFile(t, sink, "redact: {fields: [salary]}")
	echo(t, c, "{}")
	sink.WaitForEvents(2)
	update("{redact: {fields: [salary]}, metadata: {team: risk}}")
	update("redact: {fields: [bonus]}")
	update("payload: Unknown")
	c.Drain()

	for i, report := range receivedReports(t, sink, 4) {
		want := []string{`"salary"`, `"bonus"`, `"None"`, `"payload":"None","mode":"all"`}[i]
		if !strings.Contains(string(report.Rules), want) || report.Final != (i == 3) {
			t.Errorf("report %d: got final: %t and the rules %s, want %s", i, report.Final, report.Rules, want)
		}
	}
}

func TestReplacedSinkGetsALastReport(t *testing.T) {
	for _, isGone := range []bool{false, true} {
		replaced, next := agenttest.NewSink(t), agenttest.NewSink(t)
		c, update := followFile(t, replaced, "redact: {fields: [salary]}")
		var last receivedReport
		if isGone {
			replaced.SetResponder(func(_ agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusNotFound)
			})
		}
		update("sink: {url: " + next.URL + "}")
		c.Drain()

		if isGone {
			last = receivedReports(t, next, 3)[0]
		} else {
			last = receivedReports(t, replaced, 1)[0]
			if first := receivedReports(t, next, 2)[0]; first.Final || strings.Contains(string(first.Rules), "salary") {
				t.Errorf("got final: %t and the rules %s at the new sink, want the new rules", first.Final, first.Rules)
			}
		}
		if !last.Final || !strings.Contains(string(last.Rules), "salary") {
			t.Errorf("got final: %t and the rules %s, want a final report with the old rules", last.Final, last.Rules)
		}
		if stats := c.Status().Events; stats.Sent != 3 || stats.Numbered != 3 {
			t.Errorf("got %+v, want three reports sent", stats)
		}
	}
}

// Both URLs lead to one subscriber, as they do if a Broker gets TLS, or loses its address for a while.
func TestReportToAReplacedSinkIsNotTheLatest(t *testing.T) {
	for _, interim := range []string{"", agentconfig.Unresolved} {
		sink := agenttest.NewSink(t)
		c, update := followFile(t, sink, "{}")
		if interim != "" {
			update("sink: {url: " + interim + "}")
		}
		update("sink: {url: " + sink.URL + "/other}")
		agenttest.Eventually(t, "no report is pending", func() bool { return c.Status().Events.Pending == 0 })
		if reports := receivedReports(t, sink, 2); !reports[0].Final || reports[1].Final {
			t.Errorf("got %+v, want a final report, and then one that is not", reports)
		}
		c.Drain()
	}
}

func TestReportKeepsItsDataIfTheSinkRefusesItsSize(t *testing.T) {
	sink := agenttest.NewSink(t, agenttest.WithResponder(agenttest.RespondWithStatuses(http.StatusRequestEntityTooLarge)))
	c, update := followFile(t, sink, "{}")
	update("payload: None")
	c.Drain()
	if got := c.Status(); got.Omitted["size"] > 0 || got.Events.Lost["size"] == 0 {
		t.Errorf("got %+v, want the report counted as lost, and not sent without its rules", got)
	}
}
