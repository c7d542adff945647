/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy/replay"
)

const (
	// maxReplayBytes bounds the answers of a replay.
	maxReplayBytes = 8 << 30
	// nextWithin is how long the next answer may take. A replay at the recorded times waits at night.
	nextWithin = 24 * time.Hour
)

// Replayed is an answer of a replay, or its report, which comes last.
type Replayed struct {
	Answer *table.Exchange `json:"answer,omitempty"`
	Report string          `json:"report,omitempty"`
}

// addReplay keeps the answers that sidenote replay gives while it runs, and says where they are shown.
func (p *page) addReplay(w http.ResponseWriter, r *http.Request) {
	report, connection := "", http.NewResponseController(w)
	decoder := cbor.NewDecoder(http.MaxBytesReader(w, r.Body, maxReplayBytes))
	name, err := p.Table.AddReplay(r.Context(), r.URL.Query().Get("to"), func(yield func(*table.Exchange, error) bool) {
		for {
			_ = connection.SetReadDeadline(time.Now().Add(nextWithin)) // A test has no connection.
			var next Replayed
			if err := decoder.Decode(&next); err != nil {
				yield(nil, fmt.Errorf("the replay was interrupted: %w", err))
				return
			}
			if report = next.Report; next.Answer == nil || !yield(next.Answer, nil) {
				return
			}
		}
	}, func() string { return report })
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	fmt.Fprint(w, "/replay/"+name)
}

func (p *page) replays(w http.ResponseWriter, r *http.Request) {
	names, err := p.Table.Replays(r.Context())
	if err != nil {
		p.fail(w, http.StatusInternalServerError, err)
		return
	}
	p.show(w, "replays.html", map[string]any{"Names": names})
}

// outcomes are those of a replay, in the order in which a reader wants to see them.
var outcomes = []string{replay.Failed, replay.Worse, replay.Changed, replay.Tie, replay.Better, replay.FailedBefore, replay.New, replay.Same}

// answered is a request of a replay in the list.
type answered struct {
	*table.Exchange
	Question, Answer, Address string
}

// replay shows what came of a replay: the report, and the answers of one outcome.
func (p *page) replay(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	text, err := p.Table.Report(r.Context(), name)
	var report replay.Report
	if err == nil {
		err = json.Unmarshal([]byte(text), &report)
	}
	if err != nil {
		p.failReplay(w, err)
		return
	}
	chosen := r.URL.Query().Get("outcome")
	for _, outcome := range outcomes {
		if chosen == "" && report.Outcomes[outcome] > 0 {
			chosen = outcome
		}
	}
	var answers []answered
	filter := table.Filter{Where: map[string]string{"outcome": chosen}, WithoutBodies: true, OldestFirst: true}
	for x, err := range p.Table.FindAnswers(r.Context(), name, filter) {
		if err != nil {
			p.failReplay(w, err)
			return
		}
		if len(answers) == perPage {
			break
		}
		question, answer := x.Lines()
		answers = append(answers, answered{x, question, answer, fmt.Sprintf("/replay/%s/%d-%s", url.PathEscape(name), x.Time, url.PathEscape(x.CorrelationID))})
	}
	p.show(w, "replay.html", map[string]any{"Name": name, "Report": &report, "Outcomes": outcomes, "Chosen": chosen, "Answers": answers, "Most": perPage})
}

// replayed shows one answer beside the recorded one.
func (p *page) replayed(w http.ResponseWriter, r *http.Request) {
	before := p.get(w, r)
	if before == nil {
		return
	}
	name := r.PathValue("name")
	filter := table.Filter{Where: map[string]string{"correlation_id": before.CorrelationID}, From: before.Time.Time(), To: (before.Time + 1).Time()}
	for now, err := range p.Table.FindAnswers(r.Context(), name, filter) {
		if err != nil {
			p.failReplay(w, err)
			return
		}
		p.show(w, "replayed.html", map[string]any{"Name": name, "Answer": replay.Answer{Before: before, Now: now}})
		return
	}
	p.failReplay(w, fs.ErrNotExist)
}

func (p *page) failReplay(w http.ResponseWriter, err error) {
	status := http.StatusInternalServerError
	if errors.Is(err, fs.ErrNotExist) {
		status, err = http.StatusNotFound, errors.New("the table has no such replay")
	}
	p.fail(w, status, err)
}

// pair is a figure of the recorded model and of the new one.
type pair struct {
	Name   string
	Values []measured
}

// measured is one of them, and its share of the greater one in percent.
type measured struct {
	Name, Text string
	Share      float64
}

func pairOf(name, unit string, before, now float64) pair {
	of := func(name string, value float64) measured {
		return measured{name, strings.TrimSpace(fmt.Sprintf("%.0f %s", value, unit)), 100 * value / max(before, now, 1)}
	}
	return pair{name, []measured{of("before", before), of("now", now)}}
}
