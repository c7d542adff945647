/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package comparepage

import (
	"context"
	"iter"
	"maps"
	"net/http"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/history"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/replay"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/readlog"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/replaypage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// maxComparedRequests bounds a replay that a browser waits for.
	maxComparedRequests = 100
)

type compareFormView struct {
	Back site.Link
	// Selected is how many exchanges the form selects, and HasMore whether the filter selects older ones too.
	Selected int
	HasMore  bool
	// Keys make the form send the exchanges that it has counted, and no later ones.
	Keys map[table.Key]bool
	// Sendable counts those that can be replayed, and Skipped the others by reason. OnUnknownPaths is the part of
	// Sendable that is sent only if the user selects its paths.
	Sendable, OnUnknownPaths int
	Skipped                  map[string]int
	// Unsampled counts the matching exchanges that are not selected, because their bodies were not sampled.
	Unsampled int
	// Target is nil if no selected exchange can be replayed.
	Target *targetForm
	// Models are links that each select one recorded model. The list is empty unless several models occur.
	Models []site.Link
	// Command is the equivalent "sidenote replay" command, and Arguments are its flags for the target model.
	Command, Arguments string
}

func (s *pages) handleCompareForm(w http.ResponseWriter, r *site.Request) error {
	return s.renderCompareForm(w, r, nil)
}

// renderCompareForm renders the form. If submitErr is not nil, it keeps the submitted values, and shows that error.
func (s *pages) renderCompareForm(w http.ResponseWriter, r *site.Request, submitErr error) error {
	r.Filter.Page = site.ComparePath
	latest, err := selectLatest(r)
	if err != nil {
		return err
	}
	isUnsampled := table.Conjunction{{Field: "request_omitted", Operator: table.Equal, Value: table.OmittedSampling}}
	unsampled, err := table.Count(r.Context(), r.Querier, r.Filter.Matching(isUnsampled))
	if err != nil {
		return err
	}
	if r.Filter.SkipsKept() {
		kept, err := table.Count(r.Context(), r.Querier, r.Filter.With(table.KeptColumn.Name, "true"))
		if err != nil {
			return err
		}
		unsampled.Exchanges += kept.Exchanges
	}
	view := compareFormView{
		Unsampled: unsampled.Exchanges,
		Back:      site.Link{Label: "All requests", URL: r.Filter.URL("/")},
		Selected:  latest.count,
		Keys:      latest.keys,
		Skipped:   make(map[string]int),
		HasMore:   latest.hasMore,
		Command:   site.FilterCommand(r, "replay"),
		Arguments: "--to http://new-model",
	}
	if id := r.Filter.Only(table.ConversationIDColumn.Name); id != "" && latest.count > 0 {
		view.Back = site.Link{Label: "Conversation", URL: site.ConversationURL(site.Filter{}, id, latest.filter.Since)}
	}
	if len(latest.models) > 1 {
		for _, model := range slices.Sorted(maps.Keys(latest.models)) {
			formURL := r.Filter.URL(site.ComparePath, "model", model)
			view.Models = append(view.Models, site.Link{Label: model, URL: formURL})
		}
	}

	// The form only counts these requests.
	for x, err := range latest.read(readlog.Skip(r.Context()), r.Querier, false) {
		if err != nil {
			return err
		}
		reason := replay.SkipReason(x)
		switch reason {
		case "":
		case replay.ReasonUnknownPath:
			view.OnUnknownPaths++
		default:
			view.Skipped[reason]++
			continue
		}
		view.Sendable++
		// Prefill the form from the latest request, and prefer one with a known path.
		if view.Target != nil || (reason != "" && latest.hasKnownPath) {
			continue
		}
		target, err := s.newTargetForm(r, x)
		if err != nil {
			return err
		}
		if len(view.Models) > 0 {
			target.RecordedModel = ""
		}
		target.UnknownPaths = slices.Sorted(maps.Keys(latest.unknownPaths))
		view.Target = &target
		if target.NamesModel {
			view.Arguments = "--to " + strutil.ShellWord(target.URL) + " --as-model " + placeholderModel
		}
	}
	status := http.StatusOK
	if submitErr != nil {
		if view.Target == nil {
			return submitErr
		}
		view.Target.keepSubmitted(r, s.newReplayProblem(r, submitErr))
		status = site.StatusCode(submitErr)
	}
	s.RenderPage(w, r, status, "Compare models", "compare_form.html", view)
	return nil
}

// latestExchanges are the last maxComparedRequests exchanges of a filter, without the copies that earlier replays have
// left in the table, and without the exchanges whose bodies were not sampled.
type latestExchanges struct {
	// filter is narrowed to the time range of the selected exchanges. It can also match exchanges that are not in keys.
	filter  table.Filter
	keys    map[table.Key]bool
	count   int
	hasMore bool
	// models is the set of requested model names.
	models map[string]bool
	// unknownPaths is the set of paths not known to be inference. hasKnownPath is true if any other path occurs.
	unknownPaths map[string]bool
	hasKnownPath bool
}

func selectLatest(r *site.Request) (latestExchanges, error) {
	latest := latestExchanges{
		filter:       r.Filter.Without("derived_from", table.AnyValue).WithoutUnsampled(),
		keys:         make(map[table.Key]bool),
		models:       make(map[string]bool),
		unknownPaths: make(map[string]bool),
	}
	if r.Filter.SkipsKept() {
		latest.filter = latest.filter.WithoutKept()
	}
	// A relative range has moved on while the form was open, so extend it to the requests that the form has counted.
	for _, shown := range r.PostForm["key"] {
		if key, err := table.ParseKey(shown); err == nil && key.Time.Time().Before(latest.filter.Since) {
			latest.filter.Since = key.Time.Time()
		}
	}
	query := table.Query{Filter: latest.filter, SkipPending: true, Projection: table.ShortColumns}
	for x, err := range site.SelectListed(r.Context(), r.Querier, query) {
		if err != nil {
			return latestExchanges{}, err
		}
		if latest.count == maxComparedRequests {
			latest.hasMore = true
			break
		}
		if shown := r.PostForm["key"]; shown != nil && !slices.Contains(shown, x.Key().String()) {
			continue
		}
		if latest.count == 0 {
			latest.filter.Until = (x.Time + 1).Time()
		}
		latest.filter.Since = x.Time.Time()
		latest.keys[x.Key()] = true
		latest.count++
		if x.NamesLLM() {
			latest.models[x.Model] = true
		}
		switch replay.SkipReason(x) {
		case "":
			latest.hasKnownPath = true
		case replay.ReasonUnknownPath:
			latest.unknownPaths[x.Path] = true
		}
	}
	return latest, nil
}

// read yields the selected exchanges with all columns, and with any server-side history inlined. It checks each against
// l.keys, because in l.filter's narrower period a text search could also match a turn that only resends the words.
func (l latestExchanges) read(
	ctx context.Context, querier table.Querier, isOldestFirst bool,
) iter.Seq2[*table.Exchange, error] {
	query := table.Query{Filter: l.filter, OldestFirst: isOldestFirst, SkipPending: true}
	return func(yield func(*table.Exchange, error) bool) {
		remaining := l.count
		if remaining == 0 {
			return
		}
		resolver := history.NewResolver(ctx, querier)
		for x, err := range site.SelectListed(ctx, querier, query) {
			if err == nil && !l.keys[x.Key()] {
				continue
			}
			if err == nil {
				x, err = resolver.Resolve(ctx, x)
			}
			if remaining--; !yield(x, err) || err != nil || remaining == 0 {
				return
			}
		}
	}
}

// handleCompare replays the latest exchanges of a filter.
func (s *pages) handleCompare(w http.ResponseWriter, r *site.Request) error {
	target, err := s.parseTarget(r)
	if err != nil {
		return s.renderCompareForm(w, r, err)
	}
	latest, err := selectLatest(r)
	if err != nil {
		return err
	}
	job := &replayJob{target: target, selection: &replaypage.Selection{
		Filter: r.Filter.SearchBox(), Since: latest.filter.Since, Until: latest.filter.Until,
		Requests: latest.count, HasMore: latest.hasMore,
	}}
	recorded := latest.read(r.Context(), r.Querier, true)
	job.exchanges = replayableExchanges(recorded, r.PostForm[allowedPathField], &job.report)
	s.streamReplay(w, r, job, latest.count, replaypage.Path)
	return nil
}

// replayableExchanges yields the exchanges that can be replayed, and counts the skipped exchanges in report.
func replayableExchanges(
	exchanges iter.Seq2[*table.Exchange, error], allowedPaths []string, report *replay.ReportBuilder,
) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		for x, err := range exchanges {
			if err != nil {
				yield(nil, err)
				return
			}
			if reason := replay.SkipReason(x, allowedPaths...); reason != "" {
				report.Skip(x, reason)
			} else if !yield(x, nil) {
				return
			}
		}
	}
}
