/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/clitest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// bodySampler sends what a sidecar does that samples bodies, and adds usage events.
type bodySampler struct {
	*clitest.Table
	sequence int
}

func (s *bodySampler) send(kind string, at time.Time, path, body, attributes string) {
	s.T.Helper()
	event := cloudevents.New()
	event.SetID(fmt.Sprint(kind, at.UnixNano()))
	event.SetSource("shop")
	event.SetSubject(path)
	event.SetType(cloudevent.TypePrefix + kind)
	event.SetTime(at)
	event.SetDataContentType("application/json")
	event.DataEncoded = []byte(body)
	attributes += fmt.Sprintf(" agentinstance=a correlationid=c%d", at.UnixNano())
	if kind != "usage" {
		s.sequence++
		attributes += fmt.Sprint(" agentsequence=", s.sequence)
	}
	if body == "" {
		attributes += " omitted=sampling bodybytes=70"
	}
	for attribute := range strings.FieldsSeq(attributes) {
		name, value, _ := strings.Cut(attribute, "=")
		event.SetExtension(name, value)
	}
	if err := s.Handler.Ingest(s.T.Context(), &event); err != nil {
		s.T.Fatal(err)
	}
}

const sampledAnswer = `{"model":"m","choices":[{"message":{"role":"assistant","content":"Yes"},"finish_reason":"stop"}]}`

// newSampledChats returns a table with 40 chats of two users, of which 4 have bodies.
func newSampledChats(t *testing.T) *clitest.Table {
	const path = "/v1/chat/completions"
	s := &bodySampler{Table: clitest.NewTable(t)}
	start := time.Now().Add(-2 * time.Hour).Truncate(time.Hour)
	for i := range 40 {
		user := fmt.Sprint("user-", i%2)
		request, response, asked := "", "", "httpmethod=POST genairequestmodel=m"
		if i < 4 {
			request = fmt.Sprintf(`{"model":"m","user":%q,"messages":[{"role":"user","content":"Order %d?"}]}`, user, i)
			response = sampledAnswer
		} else {
			asked += " userid=" + user
		}
		const answered = "statuscode=200 genaiinputtokens=10 genaioutputtokens=2 genaifinishreasons=stop"
		at := start.Add(time.Duration(i) * time.Second)
		s.send("request", at, path, request, asked)
		s.send("response", at, path, response, answered)
		s.send("usage", at, path, `{"model":"m"}`, fmt.Sprintf("%s %s sidenotesequence=%d", asked, answered, i+1))
	}
	s.send("report", start.Add(time.Minute), "", `{"final":true}`, "")
	return s.Table
}

func TestUnsampledBodiesAndUsageEventsAreNoFault(t *testing.T) {
	t.Parallel()
	tt := newSampledChats(t)
	summaries, err := tt.DB.Completeness(t.Context(), time.Time{})
	if err != nil || len(summaries) != 1 || summaries[0].NeedsAttention() {
		t.Errorf("got %v and %v, want one summary without a fault", summaries, err)
	}
	if count, err := table.Count(t.Context(), tt.DB, table.Filter{}); err != nil || count.Exchanges != 40 {
		t.Errorf("got %d rows and %v, want 40", count.Exchanges, err)
	}
	got := cli.Run(t, "usage --by user_id --from "+tt.URL)
	clitest.CheckResult(t, got, 0, "user-0   20 ", "TOTAL    40 ", " 400 ", "Events known to be lost: 0")
	if strings.Contains(got.Stderr, "Warning") {
		t.Errorf("got %s, want no warning", got)
	}
}

func TestErasureByUserFindsUnsampledRows(t *testing.T) {
	t.Parallel()
	tt := newSampledChats(t)
	clitest.CheckResult(t, cli.Run(t, "erase user_id=user-0 --yes --from "+tt.URL), 0, "20 requests")
	if count, err := table.Count(t.Context(), tt.DB, table.Filter{}); err != nil || count.Exchanges != 20 {
		t.Errorf("got %d rows and %v, want 20", count.Exchanges, err)
	}
}

func TestExportAndReplayUseTheSampledBodies(t *testing.T) {
	tt := newSampledChats(t)
	for _, format := range []string{"chats", "evals"} {
		got := cli.Run(t, "export --format "+format+" -o "+filepath.Join(t.TempDir(), "a.jsonl")+" --from "+tt.URL)
		clitest.CheckResult(t, got, 0, "from 4 requests", "Skipped 36 requests: body not stored")
	}
	target := clitest.ServeHTTP(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, sampledAnswer)
	})
	clitest.CheckResult(t, cli.Run(t, "replay --to "+target+" --from "+tt.URL), 0, "4 requests", "36 × body not sampled")
}

// Failures keep their bodies. If they counted like successes, a rise from 0.5 % to 2.5 % would look like one from 5 % to
// 20 %, and their unusual feature would seem to drift.
func TestDriftUsesTheSampledBodies(t *testing.T) {
	const path, perDay = "/v1/models/iris:predict", 4000
	s := &bodySampler{Table: clitest.NewTable(t)}
	random := rand.New(rand.NewPCG(1, 2))
	today := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -1)
	for day, failures := range []int{20, 100} {
		for i := range perDay {
			at := today.AddDate(0, 0, day-1).Add(time.Duration(i) * 20 * time.Second)
			kind, status, request, response := "response", "200", "", ""
			switch {
			case i%(perDay/failures) == 1:
				kind, status, request, response = "failure", "500", `{"instances":[[99]]}`, `{"error":"too large"}`
			case i%10 == 0:
				request = fmt.Sprintf(`{"instances":[[%.3f]]}`, random.NormFloat64())
				response = fmt.Sprintf(`{"predictions":[%.3f]}`, random.Float64())
			}
			s.send("request", at, path, request, "httpmethod=POST")
			s.send(kind, at, path, response, "statuscode="+status)
		}
	}
	period := " --since " + today.Format(time.RFC3339) + " --until " + today.AddDate(0, 0, 1).Format(time.RFC3339) +
		" --from " + s.URL
	got := cli.Run(t, "drift"+period)
	clitest.CheckResult(t, got, 0, "only 500 of 4,000 requests can be compared")
	if strings.Contains(got.Stdout, "could not be read as rows") || strings.Contains(got.Stdout, "! ") {
		t.Errorf("got %s, want no drift and no unread requests", got)
	}
	got = cli.Run(t, "export -o "+filepath.Join(t.TempDir(), "a.parquet")+period)
	clitest.CheckResult(t, got, 0, "from 500 requests", "Skipped 3,500 requests: no body stored")
}
