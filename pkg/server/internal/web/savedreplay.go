/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// savedReplay reads one replay. Its report has nothing from a payload, so all that a page quotes comes from the results
// and the recorded exchanges, and disappears when those are erased.
type savedReplay struct {
	Name   string
	Report *replay.Report
	// From and To name the recorded and the new model.
	From, To string

	store    table.ReplayStore
	recorded table.Querier
}

func (s *Server) openReplay(r *request, name string) (*savedReplay, error) {
	data, err := s.replays.ReplayReport(r.Context(), name)
	if err != nil {
		return nil, err
	}
	saved := &savedReplay{Name: name, Report: new(replay.Report), store: s.replays, recorded: r.querier}
	if err := json.Unmarshal(data, saved.Report); err != nil {
		return nil, fmt.Errorf("decode the report of replay %s: %w", name, err)
	}
	return saved, saved.nameModels(r.Context())
}

// nameModels names both sides by their models if those differ, and otherwise by their servers.
func (s *savedReplay) nameModels(ctx context.Context) error {
	const sampledResults = 200

	setup := cmp.Or(s.Report.Setup, &replay.Setup{})
	var sample *table.Exchange
	isMixed := false
	query := table.Query{OldestFirst: true, Projection: table.ShortColumns, Limit: sampledResults}
	for x, err := range s.store.SelectReplay(ctx, s.Name, query) {
		if err != nil {
			return err
		}
		sample = cmp.Or(sample, x)
		isMixed = isMixed || x.Service != sample.Service || x.RequestModel != sample.RequestModel
		if sample.Model == "" && !isMixed {
			sample = x // A failed result names no model.
		}
	}
	if sample == nil {
		s.From, s.To = "No results", cmp.Or(setup.Model, setup.Host)
		return nil
	}

	recorded, err := first(s.recorded.Select(ctx, keyQuery(sample.Key(), table.ShortColumns)))
	if err != nil {
		return err
	}
	recorded = cmp.Or(recorded, sample)
	switch {
	case setup.Model != "":
		s.From, s.To = cmp.Or(recorded.RequestModel, recorded.Model, recorded.Service), setup.Model
	case recorded.Model != "" && sample.Model != "" && recorded.Model != sample.Model:
		s.From, s.To = recorded.Model, sample.Model
	default:
		s.From, s.To = recorded.Service, serviceName(sample.Source)
	}
	if isMixed {
		s.From += " and others"
	}
	return nil
}

// serviceName shortens the host of a Kubernetes Service to its name.
func serviceName(host string) string {
	labels := strings.Split((&url.URL{Host: host}).Hostname(), ".")
	if len(labels) > 2 && labels[2] == "svc" {
		return labels[0]
	}
	return host
}

// Title is such as "shop-a → shop-b: 7 of 13 changed".
func (s *savedReplay) Title() string {
	report := s.Report
	var counts []string
	if report.Compared() > 0 {
		counts = append(counts, fmt.Sprintf("%d of %d changed", report.Changed(), report.Compared()))
	}
	if failed := report.Outcomes[replay.OutcomeFailed]; failed > 0 {
		counts = append(counts, fmt.Sprintf("%d failed", failed))
	}
	if len(counts) == 0 {
		counts = append(counts, "nothing to compare")
	}
	return fmt.Sprintf("%s → %s: %s", s.From, s.To, strings.Join(counts, ", "))
}

// Started returns 0 for a report that does not say.
func (s *savedReplay) Started() table.Timestamp {
	if s.Report.Setup == nil {
		return 0
	}
	return table.NewTimestamp(s.Report.Setup.Started)
}

// URL is that of the replay's page.
func (s *savedReplay) URL() string {
	return replayPath(s.Name)
}

// window ranks the results that have an outcome, or all of them.
func (s *savedReplay) window(
	ctx context.Context, outcome string, cursor *rankedResult, maxNext int,
) (rankWindow, error) {
	query := table.Query{OldestFirst: true, Projection: table.ShortColumns}
	if outcome != "" {
		query.Filter.Where = map[string]string{outcomeField: outcome}
	}
	return readWindow(s.store.SelectReplay(ctx, s.Name, query), cursor, maxNext)
}

// resultPair is a result with its recorded exchange, which is nil if the table no longer has it.
type resultPair struct {
	recorded, replayed *table.Exchange
}

var errNoResult = fmt.Errorf("replay result %w", table.ErrNotFound)

// result returns errNoResult if the replay has no such result.
func (s *savedReplay) result(ctx context.Context, key table.Key, projection table.Projection) (resultPair, error) {
	replayed, err := first(s.store.SelectReplay(ctx, s.Name, keyQuery(key, projection)))
	if err != nil || replayed == nil {
		return resultPair{}, cmp.Or(err, errNoResult)
	}
	recorded, err := first(s.recorded.Select(ctx, keyQuery(key, projection)))
	return resultPair{recorded: recorded, replayed: replayed}, err
}

// results reads ranked results one at a time, and leaves out those that were erased meanwhile. Only a change needs its
// bodies to be found.
func (s *savedReplay) results(
	ctx context.Context, ranked []rankedResult, needsBodies bool,
) iter.Seq2[resultPair, error] {
	return func(yield func(resultPair, error) bool) {
		for _, result := range ranked {
			projection := table.WithoutBodies
			if needsBodies || result.rank.Share > 0 {
				projection = table.AllColumns
			}
			pair, err := s.result(ctx, result.key, projection)
			if !errors.Is(err, errNoResult) && !yield(pair, err) {
				return
			}
		}
	}
}

func keyQuery(key table.Key, projection table.Projection) table.Query {
	return table.Query{Filter: key.Filter(), Projection: projection, Limit: 1}
}

// first returns nil if there is no exchange. It skips unreadable files.
func first(exchanges iter.Seq2[*table.Exchange, error]) (*table.Exchange, error) {
	for x, err := range exchanges {
		if _, isUnreadable := table.AsUnreadable(err); !isUnreadable {
			return x, err
		}
	}
	return nil, nil
}

// resultSummary says in a few words what became of a request.
type resultSummary struct {
	// Label and its CSS Class make up a badge.
	Label, Class string
	Verdict      string
	Input        string
	// Before and Now are excerpts around the worst change. Before is empty if there is nothing to compare.
	Before, Now []diffSpan
}

func (s *savedReplay) summarize(pair resultPair) resultSummary {
	replayed := pair.replayed
	summary := resultSummary{
		Label:   replayed.Outcome,
		Verdict: verdicts[replayed.Outcome],
		Input:   table.Excerpt(cmp.Or(replayed.Input, replayed.Path)),
	}
	before, now := "", table.Excerpt(replayed.Output)

	switch replayed.Outcome {
	case replay.OutcomeFailed, replay.OutcomeFailedBefore:
		summary.Class = "error"
		now = newStatusBadge(replayed).Title
		if replayed.Status != 0 {
			now = fmt.Sprint(replayed.Status, " ", table.Excerpt(replayed.Output))
		}
	case replay.OutcomeSame:
		summary.Class = "success"
	case replay.OutcomeNew:
	default:
		severity := replay.StoredRank(replayed).Severity
		summary.Verdict = strings.TrimSpace(changeVerdicts[severity] + " " + summary.Verdict)
		if replayed.Outcome == replay.OutcomeChanged {
			summary.Label = cmp.Or(replayed.ChangeKind, replayed.Outcome)
		}
		if severity > replay.SeverityWording || replayed.Outcome == replay.OutcomeWorse {
			summary.Class = "warning"
		}
		if pair.recorded != nil {
			before, now = s.excerptChange(pair)
		}
	}

	summary.Now = []diffSpan{{Equal: now}}
	if before != "" {
		summary.Before, summary.Now = splitSpans(diffWords(before, now, excerptDiffTime))
	}
	return summary
}

func (s *savedReplay) excerptChange(pair resultPair) (before, now string) {
	if difference := s.Report.Setup.Comparer().Compare(pair.recorded, pair.replayed); difference.Share > 0 {
		return difference.Before, difference.Now
	}
	return replay.ExcerptDifference(pair.recorded.Output, pair.replayed.Output)
}

var verdicts = map[string]string{
	replay.OutcomeSame:         "The output is the same.",
	replay.OutcomeBetter:       "The judge finds the new output better.",
	replay.OutcomeWorse:        "The judge finds the new output worse.",
	replay.OutcomeTie:          "The judge finds both outputs equally good.",
	replay.OutcomeFailed:       "The request succeeded before, and fails now.",
	replay.OutcomeFailedBefore: "The request failed both times.",
	replay.OutcomeNew:          "The recorded output is missing or redacted, so there is nothing to compare.",
}

var changeVerdicts = map[replay.Severity]string{
	replay.SeverityNone:     "The output changed.",
	replay.SeverityWording:  "The wording changed.",
	replay.SeverityNumber:   "A number changed.",
	replay.SeverityLabel:    "A label or a field changed.",
	replay.SeverityToolCall: "A tool call changed.",
}
