/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/embedded"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// firstReleaseTable holds the promise of docs/reference/stability.md, so never write it again. It is the volume of a
// server that was killed: see writeReleaseTable.
const firstReleaseTable = "testdata/tables/v0.1.0"

var newReleaseTable = flag.String("write-table", "", "write the table of a new release to this directory")

// killedAt is when the server of a release's table was killed.
var killedAt = time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC)

func TestTableOfFirstReleaseIsRead(t *testing.T) {
	if *newReleaseTable != "" {
		writeReleaseTable(t, *newReleaseTable)
	}
	tests := map[string]string{
		"find parcel --where team=risk":                "Where is order 1003?",
		"find --where id=chatcmpl-1001":                "Parcel 1001 is on its way.",
		"find --where score.helpful<1":                 "Where is order 1004?",
		"find --where agent_instance=sidecar":          "7 of 7 requests",
		"find --where redacted=false":                  "7 of 7 requests",
		"find --where id=chatcmpl-1006":                "Parcel 1006 is on its way.",
		"show order-1004":                              "0.25 vague (human, id reviewer): It gives no date.",
		"show order-1006":                              "0.25 vague (human, id reviewer): It gives no date.",
		"usage --by team --since 2026-12-01 -o csv":    "\nrisk,1,0,",
		"usage --by feature --since 2026-12-01 -o csv": "\ntracking,7,0,",
	}
	for commandLine, want := range tests {
		var output strings.Builder
		root := NewCommand("test", &output, &output)
		root.SetArgs(append(strings.Fields(commandLine), "--from", firstReleaseTable))
		if err := root.ExecuteContext(t.Context()); err != nil || !strings.Contains(output.String(), want) {
			t.Errorf("sidenote %s: got %v and this output, want %q:\n%s", commandLine, err, want, &output)
		}
	}
}

func TestServerResumesTheHeadOfFirstRelease(t *testing.T) {
	dir := copyDirectory(t, firstReleaseTable)
	s := openReleaseTable(t, dir, killedAt.Add(time.Minute))
	s.send(cloudevent.KindResponse, 1007) // Its request waits in the head.
	s.sendExchange(1006)                  // The head has this row.
	s.sendExchange(1005)                  // The checkpoint has the receipts of this row.
	s.check(s.Close())

	s = openReleaseTable(t, dir, killedAt.Add(time.Minute))
	s.expectRows("1008, 1007, 1006 scored, 1005, 1004 scored, 1003, 1001")
	metrics := httptest.NewRecorder()
	s.EventHandler().ServeHTTP(metrics, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil))
	// One score has no exchange. The kill has left the other in the list too, until the next lookup.
	if want := "sidenote_table_unmatched_scores 2\n"; !strings.Contains(metrics.Body.String(), want) {
		t.Errorf("the metrics lack %q:\n%s", want, metrics.Body)
	}
}

func TestNewVolumeReadsTheJournalOfFirstRelease(t *testing.T) {
	// A bucket keeps the Parquet files and the journal when the volume is lost.
	dir := copyDirectory(t, firstReleaseTable)
	for _, name := range []string{"head", "scores/head", "tombstones.json"} {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	s := openReleaseTable(t, dir, killedAt.Add(time.Minute))
	s.sendExchange(1005) // The journal has the receipts of this row.
	s.sendExchange(1002) // The journal has the tombstone of this user.
	s.check(s.DB.Flush(t.Context()))

	s.expectRows("1005, 1004 scored, 1003, 1001")
	removals, err := s.DB.Removals(t.Context())
	if got := fmt.Sprintf("%+v", removals); err != nil || !strings.Contains(got, "erasure") {
		t.Errorf("got the removals %s and the error %v, want an erasure", got, err)
	}
}

// writeReleaseTable writes a merged file of two days, flushed files, scores, an erasure, and a head that is not flushed.
func writeReleaseTable(t *testing.T, dir string) {
	volume := t.TempDir()
	s := openReleaseTable(t, volume, killedAt)
	for order := 1001; order <= 1005; order++ {
		s.sendExchange(order)
		s.check(s.DB.Flush(t.Context()))
	}
	s.score(1004)
	_, err := s.DB.Erase(t.Context(), erasure.Request{
		Filter: table.Filter{Where: map[string][]string{"user_id": {"user-1002"}}},
	})
	s.check(err)
	s.check(s.DB.Compact(t.Context()))
	s.check(s.Close())

	s = openReleaseTable(t, volume, killedAt)
	s.sendExchange(1006)
	s.sendExchange(1008)
	s.send(cloudevent.KindRequest, 1007)
	s.score(1006)
	s.score(1009) // The exchange never arrives.
	s.check(os.CopyFS(dir, os.DirFS(volume)))
}

func copyDirectory(t *testing.T, source string) string {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(source)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// releaseTable is a table server that receives the events of numbered orders.
type releaseTable struct {
	*embedded.Server
	t *testing.T
}

func openReleaseTable(t *testing.T, dir string, now time.Time) releaseTable {
	server, err := embedded.Open(embedded.Options{
		DB: db.Options{Dir: dir, TeamBy: "team", Now: func() time.Time { return now }},
	})
	s := releaseTable{Server: server, t: t}
	s.check(err)
	t.Cleanup(func() { s.check(server.Close()) })
	return s
}

func (s releaseTable) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s releaseTable) sendExchange(order int) {
	s.send(cloudevent.KindRequest, order)
	s.send(cloudevent.KindResponse, order)
}

func (s releaseTable) score(order int) {
	score := table.Score{
		Exchange: fmt.Sprint("order-", order), Name: "helpful", Value: new(0.25), Label: "vague",
		Explanation: "It gives no date.", Source: "human", ID: "reviewer", Time: killedAt,
	}
	_, err := s.DB.AddScores(s.t.Context(), table.ScoreRequest{Scores: []table.Score{score}, Await: true})
	s.check(err)
}

// send sends the same event in each release. Orders 1001, 1003 and 1004 are from December, and 1003 has another team.
func (s releaseTable) send(kind string, order int) {
	s.t.Helper()
	sentAt := killedAt.Add(time.Duration(order-2000) * time.Second)
	if day, isOld := map[int]int{1001: 20, 1003: 21, 1004: 21}[order]; isOld {
		sentAt = time.Date(2026, 12, day, 12, 0, order-1000, 0, time.UTC)
	}
	attributes := map[string]string{
		"specversion": "1.0", "id": fmt.Sprint(order, kind), "type": cloudevent.TypePrefix + kind, "source": "assistant",
		"time": sentAt.Format(time.RFC3339), "subject": "/v1/chat/completions", "namespace": "shop",
		"correlationid": fmt.Sprint("order-", order), "agentinstance": "sidecar",
		"team": "support", "userid": fmt.Sprint("user-", order), "feature": "tracking",
	}
	if order == 1003 {
		attributes["team"] = "risk"
	}

	var body string
	switch kind {
	case cloudevent.KindRequest:
		attributes["httpmethod"] = http.MethodPost
		attributes["agentsequence"] = fmt.Sprint(2*(order-1000) - 1)
		body = `{"model":"small","messages":[{"role":"user","content":"Where is order #?"}]}`
	case cloudevent.KindResponse:
		attributes["statuscode"] = "200"
		attributes["durationms"] = "40"
		attributes["agentsequence"] = fmt.Sprint(2 * (order - 1000))
		body = `{"id":"chatcmpl-#","object":"chat.completion","model":"small","choices":[{"index":0,"finish_reason":"stop",` +
			`"message":{"role":"assistant","content":"Parcel # is on its way."}}],` +
			`"usage":{"prompt_tokens":12,"completion_tokens":7}}`
	}

	body = strings.ReplaceAll(body, "#", fmt.Sprint(order))
	request := httptest.NewRequestWithContext(s.t.Context(), http.MethodPost, "/", strings.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	for name, value := range attributes {
		request.Header.Set("Ce-"+name, value)
	}
	response := httptest.NewRecorder()
	s.EventHandler().ServeHTTP(response, request)
	if response.Code != http.StatusOK {
		s.t.Fatalf("the %s of order %d got the status %d: %s", kind, order, response.Code, response.Body)
	}
}

// expectRows compares the table with a list of orders, newest first. Each row must have both bodies.
func (s releaseTable) expectRows(want string) {
	s.t.Helper()
	var rows []string
	for x, err := range s.DB.Select(s.t.Context(), table.Query{Projection: table.AllColumns, WithScores: true}) {
		s.check(err)
		row := strings.TrimPrefix(x.CorrelationID, "order-")
		if x.Request == "" || x.Response == "" {
			row += " unpaired"
		}
		if len(x.Scores) > 0 {
			row += " scored"
		}
		rows = append(rows, row)
	}
	if got := strings.Join(rows, ", "); got != want {
		s.t.Errorf("got the rows %q, want %q", got, want)
	}
}
