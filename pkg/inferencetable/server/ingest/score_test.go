/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
)

const thumbsDown = `{"exchange":"r-1","name":"helpful","value":0}`

// scoreRecorder is a Scorer that keeps its requests, or fails with err.
type scoreRecorder struct {
	requests []table.ScoreRequest
	err      error
}

func (r *scoreRecorder) AddScores(_ context.Context, request table.ScoreRequest) ([]table.ScoreState, error) {
	r.requests = append(r.requests, request)
	return nil, r.err
}

func newScoreFixture(t *testing.T) (*fixture, *scoreRecorder) {
	scorer := new(scoreRecorder)
	return newFixture(t, PipelineOptions{TeamBy: "team"}, withRoutes(t), func(o *Options) { o.Scorer = scorer }), scorer
}

// scoreEvent returns an event in binary mode. attributes are names and values.
func scoreEvent(path, data string, attributes ...string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(data))
	required := []string{"specversion", "1.0", "id", "event-1", "source", "my-app", "type", table.ScoreEventType}
	for pair := range slices.Chunk(append(required, attributes...), 2) {
		r.Header.Set("Ce-"+pair[0], pair[1])
	}
	return r
}

func TestScoreEvents(t *testing.T) {
	plain := table.Score{Exchange: "r-1", Name: "helpful", Value: new(0.0), ID: "#event-1", Time: noon}
	earlier := plain
	earlier.Time = noon.Add(-time.Hour)
	passed := plain
	passed.Value = new(1.0)
	long := plain
	long.Exchange = strings.Repeat("r", 1<<10)
	structured := structuredRequest(`{"specversion":"1.0","id":"event-1","source":"my-app","type":"` +
		table.ScoreEventType + `","data":` + thumbsDown + `}`)
	structured.URL.Path = openRoute

	tests := map[string]struct {
		event      *http.Request
		score      table.Score
		where      map[string]string
		namespaces []string
	}{
		"binary":           {event: scoreEvent(openRoute, thumbsDown), score: plain},
		"structured":       {event: structured, score: plain},
		"event's time":     {event: scoreEvent(openRoute, thumbsDown, "time", "2026-12-21T11:00:00Z"), score: earlier},
		"implausible time": {event: scoreEvent(openRoute, thumbsDown, "time", "2099-01-01T00:00:00Z"), score: plain},
		"one namespace":    {event: scoreEvent(ownRoute, thumbsDown), score: plain, namespaces: []string{"team-a"}},
		"two namespaces": {
			event: scoreEvent(sharedRoute, thumbsDown), score: plain, namespaces: []string{"team-a", "team-b"},
		},
		"true":    {event: scoreEvent(openRoute, strings.Replace(thumbsDown, "0", "true", 1)), score: passed},
		"false":   {event: scoreEvent(openRoute, strings.Replace(thumbsDown, "0", "false", 1)), score: plain},
		"long ID": {event: scoreEvent(openRoute, strings.Replace(thumbsDown, "r-1", long.Exchange, 1)), score: long},
		"percent-encoded": {
			event: scoreEvent(openRoute, thumbsDown, "team", "R+D%20%E6%9D%B1", "component", "100%"),
			score: plain,
			where: map[string]string{"team": "R+D 東", "component": "100%"},
		},
		"percent-encoded annotations": {
			event: scoreEvent(openRoute, thumbsDown, "annotations", "{%22team%22:%22Data%20Science%22}"),
			score: plain,
			where: map[string]string{"team": "Data Science"},
		},
		"all fields": {
			event: scoreEvent(openRoute, `{"exchange":"r-1","name":"tone","label":"rude","explanation":"Why","source":"llm",`+
				`"id":"mine","time":"2026-12-21T11:00:00Z"}`),
			score: table.Score{
				Exchange: "r-1", Name: "tone", Label: "rude", Explanation: "Why", Source: "llm", ID: "mine", Time: earlier.Time,
			},
		},
		"attributes": {
			event: scoreEvent(sharedRoute, thumbsDown, "namespace", "team-b", "inferenceservicename", "chat",
				"component", "predictor", "team", "??", "encodedattributes", "team=%E6%9D%B1%E4%BA%AC", "region", "eu"),
			score:      plain,
			where:      map[string]string{"namespace": "team-b", "service": "chat", "component": "predictor", "team": "東京"},
			namespaces: []string{"team-a", "team-b"},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			f, scorer := newScoreFixture(t)
			if response := f.serve(test.event); response.Code != http.StatusOK {
				t.Fatalf("got %d: %s", response.Code, response.Body)
			}
			want := []table.ScoreRequest{{Scores: []table.Score{test.score}, Where: test.where, Namespaces: test.namespaces}}
			ignoreID := cmpopts.IgnoreFields(table.ScoreRequest{}, "EventID", "EventTime")
			if diff := cmp.Diff(want, scorer.requests, cmpopts.EquateEmpty(), ignoreID); diff != "" {
				t.Errorf("requests (-want +got):\n%s", diff)
			}
			f.requireCounts(map[string]int{"accepted": 1})
		})
	}
}

func TestMalformedScoresNameTheField(t *testing.T) {
	for data, want := range map[string]string{
		``:                            "must be one JSON object",
		`[` + thumbsDown + `]`:        "must be one JSON object",
		thumbsDown + thumbsDown:       "must be one JSON object",
		`{"name":"a","value":1}`:      "invalid exchange: give",
		`{"exchange":"r","name":"a"}`: "missing value",
		`{"exchange":"r","name":"a b","value":1}`:   "invalid name",
		`{"exchange":"r","name":"a","score":1}`:     `unknown field "score": a score has exchange, name`,
		`{"value":"good"}`:                          "invalid value: must be a number",
		`{"id":7}`:                                  "invalid id: must be a string",
		`{"source":7}`:                              "invalid source: must be a string",
		`{"time":1766318400}`:                       "invalid time: must be an RFC 3339",
		`{"time":"today"}`:                          "invalid time: must be an RFC 3339",
		strings.Repeat(" ", scoring.MaxJSONBytes+1): "shorten its explanation",
	} {
		f, scorer := newScoreFixture(t)
		response := f.serve(scoreEvent(openRoute, data))
		if response.Code != http.StatusBadRequest || !strings.Contains(response.Body.String(), want) || scorer.requests != nil {
			t.Errorf("%.50s: got %d %q, want 400 with %q", data, response.Code, response.Body, want)
		}
		f.requireCounts(map[string]int{"invalid/malformed": 1})
	}
}

func TestScoresThatAreNotStored(t *testing.T) {
	tests := map[string]struct {
		event      *http.Request
		err        error
		wantStatus int
	}{
		"unauthorized/route":     {scoreEvent("/", thumbsDown), nil, http.StatusForbidden},
		"unauthorized/namespace": {scoreEvent(ownRoute, thumbsDown, "namespace", "team-b"), nil, http.StatusForbidden},
		"rejected":               {scoreEvent(ownRoute, thumbsDown), table.ErrBusy, http.StatusServiceUnavailable},
		"invalid/malformed":      {scoreEvent(ownRoute, thumbsDown), table.ErrInvalid, http.StatusBadRequest},
	}
	for counter, test := range tests {
		f, scorer := newScoreFixture(t)
		scorer.err = test.err
		if response := f.serve(test.event); response.Code != test.wantStatus {
			t.Errorf("%s: got %d, want %d", counter, response.Code, test.wantStatus)
		}
		f.requireCounts(map[string]int{counter: 1})
	}
}
