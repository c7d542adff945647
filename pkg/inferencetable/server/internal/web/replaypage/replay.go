/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replaypage

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/replaycache"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/markup"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
)

const (
	// OutcomeField is the column, and the URL parameter, that selects the results which a replay's page lists.
	OutcomeField = "outcome"
	// afterResultParameter is the key of the last result on the previous page.
	afterResultParameter = "_after"

	// The lists of replays and of their results have few rows per page, because each row costs a query.
	replaysPerPage = 25
	resultsPerPage = 25

	resultDiffTime  = time.Second
	excerptDiffTime = 50 * time.Millisecond
)

// Path returns the path of the page of a replay.
func Path(name string) string {
	return "/replay/" + url.PathEscape(name)
}

// ResultPath returns the path of the page of one result.
func ResultPath(name string, key table.Key) string {
	return Path(name) + "/" + url.PathEscape(key.String())
}

type replaysView struct {
	Replays []replaysEntry
	// Errors are about the replays that cannot be read.
	Errors               []string
	OlderURL, CompareURL string
	// Command is the CLI command that replays the requests in the selected time range.
	Command string
}

type replaysEntry struct {
	*Saved
	// PageURL links to the replay's page, and preserves the selected time range.
	PageURL string
}

func (s *pages) handleReplays(w http.ResponseWriter, r *site.Request) error {
	replays := s.replays.List()
	if before := r.URL.Query().Get(site.BeforeParameter); before != "" {
		isCursor := func(cached *replaycache.Replay) bool { return cached.Name == before }
		replays = replays[slices.IndexFunc(replays, isCursor)+1:] // If it was dropped, the list starts over.
	}

	view := replaysView{Command: site.FilterCommand(r, "replay") + " --to http://new-model"}
	view.CompareURL = r.Filter.URL(site.ComparePath)
	if len(replays) > replaysPerPage {
		replays = replays[:replaysPerPage]
		view.OlderURL = r.Filter.URL(site.ReplaysPath, site.BeforeParameter, replays[replaysPerPage-1].Name)
	}
	for _, cached := range replays {
		saved, err := OpenSaved(r, cached)
		if err != nil {
			view.Errors = append(view.Errors, fmt.Sprintf("Cannot read the replay %s: %v", cached.Name, err))
			continue
		}
		view.Replays = append(view.Replays, replaysEntry{saved, r.Filter.URL(saved.URL())})
	}
	s.RenderPage(w, r, http.StatusOK, "Replays", "replays.html", view)
	return nil
}

// reportView is the head of a replay's page and of its download.
type reportView struct {
	*Saved
	Metrics []replayMetric
}

type replayView struct {
	reportView
	BackURL  string
	Outcomes []site.Link
	// Rows is sorted worst first.
	Rows              []replayRow
	FirstURL, NextURL string
}

// replayMetric compares one number of the recorded and the replayed exchanges.
type replayMetric struct {
	Name string
	Bars []metricBar
}

type metricBar struct {
	Label, Value string
	// Percent is the length of the bar, relative to the greater of the recorded and the replayed value.
	Percent float64
}

type replayRow struct {
	resultSummary
	URL        string
	DurationMS *int64
}

// handleReplay shows the report, and a page of the results.
func (s *pages) handleReplay(w http.ResponseWriter, r *site.Request) error {
	saved, err := s.openReplay(r)
	if err != nil {
		return err
	}
	after, err := r.KeyParameter(afterResultParameter)
	if err != nil {
		return err
	}

	view := replayView{
		reportView: reportView{Saved: saved, Metrics: newReplayMetrics(&saved.Report.Report)},
		BackURL:    r.Filter.WithoutConditions().URL(site.ReplaysPath),
		Outcomes:   newOutcomeLinks(saved, r.Filter),
	}
	entries := saved.cached.Entries(r.Filter.Only(OutcomeField))
	if after != nil {
		index, err := saved.find(entries, *after)
		if err != nil {
			return err
		}
		entries = entries[index+1:]
		view.FirstURL = r.Filter.URL(saved.URL())
	}
	if len(entries) > resultsPerPage {
		entries = entries[:resultsPerPage]
		view.NextURL = r.Filter.URL(saved.URL(), afterResultParameter, entries[resultsPerPage-1].Key.String())
	}
	for _, entry := range entries {
		pair, err := saved.read(r.Context(), entry, false)
		if err != nil {
			return err
		}
		view.Rows = append(view.Rows, replayRow{
			resultSummary: saved.summarize(pair),
			URL:           r.Filter.URL(ResultPath(saved.Name, pair.replayed.Key())),
			DurationMS:    pair.replayed.DurationMS,
		})
	}
	s.RenderPage(w, r, http.StatusOK, view.Title(), "replay.html", view)
	return nil
}

// outcomeLabel is the word for an outcome in a replay's title, tabs and badges.
func outcomeLabel(outcome string) string {
	labels := map[string]string{
		replay.OutcomeFailed:       "newly failed",
		replay.OutcomeFailedBefore: "failed both times",
		replay.OutcomeNew:          "not compared",
	}
	return cmp.Or(labels[outcome], outcome)
}

func newOutcomeLinks(saved *Saved, filter site.Filter) []site.Link {
	newLink := func(label, outcome string, count int) site.Link {
		return site.Link{
			Label:     fmt.Sprintf("%s %s", label, format.Count(count)),
			URL:       filter.URL(saved.URL(), OutcomeField, outcome),
			IsCurrent: outcome == filter.Only(OutcomeField),
		}
	}
	links := []site.Link{newLink("all", "", saved.Report.Requests)}
	counts := map[string]int{replay.KindRecovered: saved.Report.Recovered}
	maps.Copy(counts, saved.Report.Outcomes)
	counts[replay.OutcomeNew] -= saved.Report.Recovered
	for _, outcome := range append(slices.Clone(replay.Outcomes), replay.KindRecovered) {
		if counts[outcome] > 0 {
			links = append(links, newLink(outcomeLabel(outcome), outcome, counts[outcome]))
		}
	}
	return links
}

func newReplayMetrics(report *replay.Report) []replayMetric {
	var metrics []replayMetric
	if latency := report.LatencyMS; latency.Before != nil && latency.Now != nil && !latency.IsIncomparable {
		metrics = append(metrics,
			newReplayMetric("Latency, p50", format.Milliseconds, latency.Before.P50, latency.Now.P50),
			newReplayMetric("Latency, p99", format.Milliseconds, latency.Before.P99, latency.Now.P99))
	}
	if tokens := report.Tokens; tokens.Before.Output > 0 || tokens.Now.Output > 0 {
		metrics = append(metrics,
			newReplayMetric("Input tokens", format.Count, tokens.Before.Input, tokens.Now.Input),
			newReplayMetric("Output tokens", format.Count, tokens.Before.Output, tokens.Now.Output))
	}
	return metrics
}

func newReplayMetric(name string, describe func(float64) string, recorded, replayed float64) replayMetric {
	newBar := func(label string, value float64) metricBar {
		return metricBar{
			Label:   label,
			Value:   describe(value),
			Percent: 100 * value / max(recorded, replayed, 1),
		}
	}
	return replayMetric{Name: name, Bars: []metricBar{newBar("recorded", recorded), newBar("replayed", replayed)}}
}

type replayResultView struct {
	Replay    *Saved
	ReplayURL string
	// Position counts from 1 among the Total results, the worst first.
	Position, Total      int
	PreviousURL, NextURL string
	// ExchangeURL and ResendURL link to the recorded exchange. They are empty if it is no longer in the table.
	ExchangeURL, ResendURL string

	Summary    resultSummary
	Comparison comparisonView
}

// handleReplayResult shows one result beside the recorded exchange.
func (s *pages) handleReplayResult(w http.ResponseWriter, r *site.Request) error {
	key, err := table.ParseKey(r.PathValue("key"))
	if err != nil {
		return errNoResult
	}
	saved, err := s.openReplay(r)
	if err != nil {
		return err
	}
	entries := saved.cached.Entries(r.Filter.Only(OutcomeField))
	index, err := saved.find(entries, key)
	if err != nil {
		return err
	}
	pair, err := saved.read(r.Context(), entries[index], true)
	if err != nil {
		return err
	}

	view := replayResultView{
		Replay:     saved,
		ReplayURL:  r.Filter.URL(saved.URL()),
		Position:   index + 1,
		Total:      len(entries),
		Summary:    saved.summarize(pair),
		Comparison: newComparisonView(pair.recorded, pair.replayed, markup.NewDiffer(3*markup.MaxTextBytes, resultDiffTime)),
	}
	if index > 0 {
		view.PreviousURL = r.Filter.URL(ResultPath(saved.Name, entries[index-1].Key))
	}
	if index+1 < len(entries) {
		view.NextURL = r.Filter.URL(ResultPath(saved.Name, entries[index+1].Key))
	}
	if pair.recorded != nil {
		rangeOnly := r.Filter.WithoutConditions()
		view.ExchangeURL = rangeOnly.URL(site.ExchangePath(key))
		view.ResendURL = rangeOnly.URL(site.ResendPath(key), site.ReplayParameter, saved.Name)
	}
	s.RenderPage(w, r, http.StatusOK, saved.Title(), "replay_result.html", view)
	return nil
}
