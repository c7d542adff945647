/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"net/http"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// totalView counts the requests of the list. It loads after the rows, because it looks at every match.
type totalView struct {
	// Stored counts the matching rows, and Auxiliary those among them that only tokenize text or got a redirect. Weighted
	// counts the non-auxiliary rows, scaled up to estimate the traffic before sampling.
	Stored, Auxiliary, Weighted int
	IsSampled, ExceedsDownload  bool
	IsIncomplete                bool
	Error                       string
	// Resent is the part of Stored that only resends the words of a search, which the list and most downloads omit.
	// MayHaveResent replaces it if there are more than maxResentCheck matches.
	Resent        int
	MayHaveResent bool
	// Unsearched is the sentence about the requests that had no body to search, or empty.
	Unsearched string
	// Pseudonyms warns that the filter misses pseudonyms. It is shown beside the total, and so outlasts the polls.
	Pseudonyms string
	// CompleteUntil is the time up to which Trino's data is complete. It is zero if Trino did not run the query.
	CompleteUntil time.Time
	// PollURL is where the browser refreshes the total. It is empty unless the list updates live.
	PollURL        string
	PollIntervalMS int64
}

// liveParameter asks for a total that updates itself. The updates have the value livePoll.
const liveParameter, livePoll = "_live", "poll"

// maxResentCheck bounds the matches among which the resent turns are counted, because that reads their bodies.
const maxResentCheck = 1000

func (s *queryPages) handleTotal(w http.ResponseWriter, r *site.Request) error {
	start := s.Now()
	query := table.AggregateQuery{
		Filter: r.Filter.Filter, GroupBy: []string{table.InferenceStatusColumn.Name}, IsWeighted: true,
	}
	ctx, cancel, err := r.ChooseEngine(&query.Filter, aggregationTimeout)
	defer cancel()
	var result table.Aggregation
	if err == nil {
		result, err = r.Querier.Aggregate(ctx, query)
	}

	view := totalView{IsIncomplete: len(result.Unreadable) > 0, CompleteUntil: site.CompleteUntil(result)}
	if err == nil {
		view.Unsearched, err = table.DescribeUnsearched(ctx, r.Querier, query.Filter)
	}
	for _, group := range result.Groups {
		view.Stored += group.Exchanges
		if group.Values[0] == table.InferenceAuxiliary {
			view.Auxiliary += group.Exchanges
		} else {
			view.Weighted += int(group.Weight)
		}
	}
	if err == nil && r.Filter.HasWords() && r.Filter.Sort != site.CostSort {
		if view.MayHaveResent = view.Stored > maxResentCheck; !view.MayHaveResent {
			var hits int
			hits, err = countHits(ctx, r.Querier, table.Query{Filter: query.Filter})
			view.Resent = max(view.Stored-hits, 0)
		}
	}
	if err != nil {
		view.Error = s.FragmentError(err)
	}
	view.IsSampled = view.Weighted != view.Stored-view.Auxiliary
	view.ExceedsDownload = view.Stored > maxDownloadRows && r.Filter.Sort != site.CostSort
	if r.URL.Query().Has(liveParameter) && view.CompleteUntil.IsZero() {
		view.PollURL, view.PollIntervalMS = r.Filter.URL("/total", liveParameter, livePoll), s.pollIntervalMS(start)
	}
	if r.URL.Query().Get(liveParameter) != livePoll {
		view.Pseudonyms = s.describeMissingKeys(r, query.Filter)
	}
	s.Render(w, http.StatusOK, "total", view)
	return nil
}

func (s *queryPages) describeMissingKeys(r *site.Request, filter table.Filter) string {
	return erasure.Table{Querier: r.Querier, TeamBy: s.teamBy}.DescribeMissingKeys(r.Context(), filter)
}
