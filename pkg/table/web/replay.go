/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/replay"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

func (s *Server) registerReplayRoutes() {
	s.handle("GET /replays", s.handleReplays)
	s.handle("GET /replay/{name}", s.handleReplay)
	s.handle("GET /replay/{name}/{key}", s.handleReplayResult)
}

// outcomeField is the column, and the URL parameter, that selects the results which a replay's page lists.
const outcomeField = "outcome"

func replayPath(name string) string {
	return "/replay/" + url.PathEscape(name)
}

func replayOutcomeURL(name, outcome string) string {
	return replayPath(name) + "?" + url.Values{outcomeField: {outcome}}.Encode()
}

type replaysView struct {
	Replays []link
}

func (s *Server) handleReplays(w http.ResponseWriter, r *request) error {
	names, err := s.replays.ListReplays(r.Context())
	if err != nil {
		return fmt.Errorf("list replays: %w", err)
	}
	var view replaysView
	for _, name := range names {
		view.Replays = append(view.Replays, link{Label: name, URL: replayPath(name)})
	}
	s.render(w, http.StatusOK, "replays.html", view)
	return nil
}

type replayView struct {
	Name     string
	Report   *replay.Report
	Metrics  []replayMetric
	Outcomes []link

	// Rows are the first results that have the current outcome.
	Rows       []replayRow
	HasMore    bool
	Unreadable unreadableView
}

// replayMetric compares one number of the recorded and the replayed exchanges.
type replayMetric struct {
	Name string
	Bars []metricBar
}

type metricBar struct {
	Label, Value string
	// Percent is relative to the greater of the two values.
	Percent float64
}

type replayRow struct {
	Result *table.Exchange
	URL    string
}

// handleReplay shows the report, and the results of one outcome: by default the one that most needs attention.
func (s *Server) handleReplay(w http.ResponseWriter, r *request) error {
	name := r.PathValue("name")
	data, err := s.replays.ReplayReport(r.Context(), name)
	if err != nil {
		return err
	}
	report := new(replay.Report)
	if err := json.Unmarshal(data, report); err != nil {
		return fmt.Errorf("decode the report of replay %s: %w", name, err)
	}

	view := replayView{Name: name, Report: report, Metrics: newReplayMetrics(report)}
	current := r.filter.Where[outcomeField]
	for _, outcome := range replay.Outcomes {
		if report.Outcomes[outcome] == 0 {
			continue
		}
		if current == "" {
			current = outcome
		}
		view.Outcomes = append(view.Outcomes, link{
			Label:     fmt.Sprintf("%s %d", outcome, report.Outcomes[outcome]),
			URL:       replayOutcomeURL(name, outcome),
			IsCurrent: outcome == current,
		})
	}

	query := table.Query{OldestFirst: true, Projection: table.WithoutBodies}
	if current != "" {
		query.Filter.Where = map[string]string{outcomeField: current}
	}
	end, err := readPage(s.replays.SelectReplay(r.Context(), name, query), func(x *table.Exchange) bool {
		resultURL := replayPath(name) + "/" + url.PathEscape(x.Key().String())
		view.Rows = append(view.Rows, replayRow{Result: withExcerpts(x), URL: resultURL})
		return len(view.Rows) >= rowsPerPage
	})
	if err != nil {
		return err
	}
	view.HasMore = end.next != nil
	view.Unreadable = newUnreadableView(end.unreadable)

	s.render(w, http.StatusOK, "replay.html", view)
	return nil
}

func newReplayMetrics(report *replay.Report) []replayMetric {
	var metrics []replayMetric
	if latency := report.LatencyMS; latency.Before != nil && latency.Now != nil {
		metrics = append(metrics,
			newReplayMetric("Latency, p50", "ms", latency.Before.P50, latency.Now.P50),
			newReplayMetric("Latency, p99", "ms", latency.Before.P99, latency.Now.P99))
	}
	if tokens := report.Tokens; tokens.Before.Output > 0 || tokens.Now.Output > 0 {
		metrics = append(metrics,
			newReplayMetric("Input tokens", "", tokens.Before.Input, tokens.Now.Input),
			newReplayMetric("Output tokens", "", tokens.Before.Output, tokens.Now.Output))
	}
	return metrics
}

func newReplayMetric(name, unit string, recorded, replayed float64) replayMetric {
	newBar := func(label string, value float64) metricBar {
		return metricBar{
			Label:   label,
			Value:   strings.TrimSpace(fmt.Sprintf("%.0f %s", value, unit)),
			Percent: 100 * value / max(recorded, replayed, 1),
		}
	}
	return replayMetric{Name: name, Bars: []metricBar{newBar("recorded", recorded), newBar("replayed", replayed)}}
}

type replayResultView struct {
	ReplayName, ReplayURL string
	Comparison            comparisonView
}

// handleReplayResult shows one result beside the recorded exchange.
func (s *Server) handleReplayResult(w http.ResponseWriter, r *request) error {
	recorded, err := r.exchange()
	if err != nil {
		return err
	}

	name := r.PathValue("name")
	query := table.Query{Filter: recorded.Key().Filter(), Limit: 1}
	for replayed, err := range s.replays.SelectReplay(r.Context(), name, query) {
		if err != nil {
			return err
		}
		s.render(w, http.StatusOK, "replay_result.html", replayResultView{
			ReplayName: name,
			ReplayURL:  replayOutcomeURL(name, replayed.Outcome),
			Comparison: newComparisonView(recorded, replayed),
		})
		return nil
	}
	return fmt.Errorf("replay result %w", table.ErrNotFound)
}
