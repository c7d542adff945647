/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

func (s *Server) registerReplayRoutes() {
	s.handle("GET /replays", s.handleReplays)
	s.handle("GET /replay/{name}", s.handleReplay)
	s.handle("GET /replay/{name}/{key}", s.handleReplayResult)
	s.handle("GET /replay/{name}/download.html", s.handleReplayHTML)
	s.handle("GET /replay/{name}/download.json", s.handleReplayJSON)
}

const (
	// outcomeField is the column, and the URL parameter, that selects the results which a replay's page lists.
	outcomeField = "outcome"
	// afterResultParameter is the key of the last result on the previous page.
	afterResultParameter = "_after"

	// Each row of these pages takes several queries.
	replaysPerPage = 25
	resultsPerPage = 25

	resultDiffTime  = time.Second
	excerptDiffTime = 50 * time.Millisecond
)

func replayPath(name string) string {
	return "/replay/" + url.PathEscape(name)
}

func replayResultPath(name string, key table.Key) string {
	return replayPath(name) + "/" + url.PathEscape(key.String())
}

type replaysView struct {
	Replays []*savedReplay
	// Errors are about the replays that cannot be read.
	Errors   []string
	OlderURL string
	// Command replays the requests of the last day.
	Command string
}

func (s *Server) handleReplays(w http.ResponseWriter, r *request) error {
	names, err := s.replays.ListReplays(r.Context())
	if err != nil {
		return fmt.Errorf("list replays: %w", err)
	}
	if before := r.URL.Query().Get(beforeParameter); before != "" {
		names = slices.DeleteFunc(names, func(name string) bool { return name >= before })
	}

	view := replaysView{Command: replayCommand(r) + " --since 24h --to http://new-model"}
	if len(names) > replaysPerPage {
		names = names[:replaysPerPage]
		view.OlderURL = "/replays?" + url.Values{beforeParameter: {names[replaysPerPage-1]}}.Encode()
	}
	for _, name := range names {
		saved, err := s.openReplay(r, name)
		if err != nil {
			view.Errors = append(view.Errors, fmt.Sprintf("Cannot read the replay %s: %v", name, err))
			continue
		}
		view.Replays = append(view.Replays, saved)
	}
	// Names have only the minute.
	slices.SortStableFunc(view.Replays, func(a, b *savedReplay) int { return cmp.Compare(b.Started(), a.Started()) })

	s.render(w, http.StatusOK, "replays.html", view)
	return nil
}

// reportView is the head of a replay's page and of its download.
type reportView struct {
	*savedReplay
	Metrics []replayMetric
	// Erased is the number of results that the report counts, and that are no longer there.
	Erased int
}

type replayView struct {
	reportView
	Outcomes []link
	// Rows has the worst result first.
	Rows              []replayRow
	FirstURL, NextURL string
	Unreadable        unreadableView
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
	resultSummary
	URL        string
	DurationMS *int64
}

// handleReplay shows the report, and a page of the results.
func (s *Server) handleReplay(w http.ResponseWriter, r *request) error {
	saved, err := s.openReplay(r, r.PathValue("name"))
	if err != nil {
		return err
	}
	cursor, err := resultCursor(r, saved)
	if err != nil {
		return err
	}
	outcome := r.filter.Where[outcomeField]
	window, err := saved.window(r.Context(), outcome, cursor, resultsPerPage)
	if err != nil {
		return err
	}

	view := replayView{
		reportView: reportView{savedReplay: saved, Metrics: newReplayMetrics(saved.Report)},
		Outcomes:   newOutcomeLinks(saved, r.filter),
		Unreadable: newUnreadableView(window.unreadable),
	}
	if cursor != nil {
		view.FirstURL = r.filter.url(saved.URL())
	} else if outcome == "" && len(window.unreadable) == 0 {
		view.Erased = max(saved.Report.Requests-window.after, 0)
	}
	if window.after > len(window.next) {
		view.NextURL = r.filter.url(saved.URL(), afterResultParameter, window.next[len(window.next)-1].key.String())
	}
	for pair, err := range saved.results(r.Context(), window.next, false) {
		if err != nil {
			return err
		}
		view.Rows = append(view.Rows, replayRow{
			resultSummary: saved.summarize(pair),
			URL:           r.filter.url(replayResultPath(saved.Name, pair.replayed.Key())),
			DurationMS:    pair.replayed.DurationMS,
		})
	}
	s.render(w, http.StatusOK, "replay.html", view)
	return nil
}

// resultCursor returns nil on the first page.
func resultCursor(r *request, saved *savedReplay) (*rankedResult, error) {
	key, err := r.keyParameter(afterResultParameter)
	if err != nil || key == nil {
		return nil, err
	}
	pair, err := saved.result(r.Context(), *key, table.ShortColumns)
	if err != nil {
		return nil, err
	}
	return new(newRankedResult(pair.replayed)), nil
}

func newOutcomeLinks(saved *savedReplay, filter urlFilter) []link {
	newLink := func(label, outcome string, count int) link {
		return link{
			Label:     fmt.Sprintf("%s %d", label, count),
			URL:       filter.url(saved.URL(), outcomeField, outcome),
			IsCurrent: outcome == filter.Where[outcomeField],
		}
	}
	links := []link{newLink("all", "", saved.Report.Requests)}
	for _, outcome := range replay.Outcomes {
		if count := saved.Report.Outcomes[outcome]; count > 0 {
			links = append(links, newLink(outcome, outcome, count))
		}
	}
	return links
}

func newReplayMetrics(report *replay.Report) []replayMetric {
	var metrics []replayMetric
	if latency := report.LatencyMS; latency.Before != nil && latency.Now != nil && !latency.IsIncomparable {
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
	Replay    *savedReplay
	ReplayURL string
	// Position counts from 1 among the Total results, the worst first.
	Position, Total      int
	PreviousURL, NextURL string
	// These are empty if the table no longer has the recorded exchange.
	ExchangeURL, ResendURL string

	Summary    resultSummary
	Comparison comparisonView
}

// handleReplayResult shows one result beside the recorded exchange.
func (s *Server) handleReplayResult(w http.ResponseWriter, r *request) error {
	key, err := table.ParseKey(r.PathValue("key"))
	if err != nil {
		return errNoResult
	}
	saved, err := s.openReplay(r, r.PathValue("name"))
	if err != nil {
		return err
	}
	pair, err := saved.result(r.Context(), key, table.AllColumns)
	if err != nil {
		return err
	}
	window, err := saved.window(r.Context(), r.filter.Where[outcomeField], new(newRankedResult(pair.replayed)), 1)
	if err != nil {
		return err
	}

	view := replayResultView{
		Replay:     saved,
		ReplayURL:  r.filter.url(saved.URL()),
		Position:   window.before + 1,
		Total:      window.before + 1 + window.after,
		Summary:    saved.summarize(pair),
		Comparison: newComparisonView(pair.recorded, pair.replayed, newDiffer(3*maxTextBytes, resultDiffTime)),
	}
	if window.previous != nil {
		view.PreviousURL = r.filter.url(replayResultPath(saved.Name, window.previous.key))
	}
	if len(window.next) > 0 {
		view.NextURL = r.filter.url(replayResultPath(saved.Name, window.next[0].key))
	}
	if pair.recorded != nil {
		view.ExchangeURL, view.ResendURL = exchangePath(key), resendPath(key)
	}
	s.render(w, http.StatusOK, "replay_result.html", view)
	return nil
}
