/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const lossesPath = site.ModelsPath + "/losses"

type lossesView struct {
	Now time.Time
	// CountedUntil is the time up to which missing events were counted, or zero if they were not counted.
	CountedUntil time.Time
	// Service is the service that the page is filtered to, or empty for all services.
	Service   string
	Summaries []completeness.Summary
	// VolumeDays lists the days whose events may have been lost with a storage volume, even for services not in Summaries.
	VolumeDays            []string
	ModelsURL, AllTimeURL string
}

func (s *operatorPages) handleLosses(w http.ResponseWriter, r *site.Request) error {
	r.Filter.Page = lossesPath
	summaries, err := usage.ListCompleteness(r.Context(), s.store, r.Filter.Filter)
	if err != nil {
		return fmt.Errorf("check completeness: %w", err)
	}
	removals, err := s.store.Removals(r.Context())
	if err != nil {
		return fmt.Errorf("list removals: %w", err)
	}
	s.RenderPage(w, r, http.StatusOK, "Missing events", "losses.html", lossesView{
		Now:          s.Now().UTC(),
		CountedUntil: usage.CountedUntil(summaries).UTC(),
		Service:      r.Filter.Parameters.Get("service"),
		Summaries:    summaries,
		VolumeDays:   removals.Between(r.Filter.Since, r.Filter.Until)[table.RemovedWithVolume],
		ModelsURL:    r.Filter.WithoutConditions().URL(site.ModelsPath),
		AllTimeURL:   r.Filter.AllTimeURL(),
	})
	return nil
}

// lossesLink returns a link to the "Missing events" page. Its label summarizes the range's losses, and may be empty.
func (s *operatorPages) lossesLink(r *site.Request) site.Link {
	const layout = "2 Jan"

	result := site.Link{URL: r.Filter.URL(lossesPath)}
	summaries, err := usage.ListCompleteness(r.Context(), s.store, r.Filter.Filter)
	if err != nil {
		s.LogError(fmt.Errorf("check completeness: %w", err))
		result.Label = "Whether events are missing is unknown"
		return result
	}
	// Completeness is tracked per day, so ProvenUntil can lie after the end of the page's range.
	for i, summary := range summaries {
		endsEarlier := !r.Filter.Until.IsZero() && r.Filter.Until.Before(summary.ProvenUntil)
		if endsEarlier && !summary.NeedsAttention() {
			summaries[i].ProvenUntil = r.Filter.Until
		}
	}
	result.Label = summarizeLosses(summaries, r.Now.Location())
	// Losses are counted per day, which can exceed the range, so the label names the affected days.
	summaries = slices.DeleteFunc(summaries, func(c completeness.Summary) bool { return len(c.Findings()) == 0 })
	switch last := len(summaries) - 1; {
	case last < 0:
	case summaries[0].Day.Equal(summaries[last].Day):
		result.Label += fmt.Sprintf(" on %s (UTC)", summaries[0].Day.Format(layout))
	default:
		result.Label += fmt.Sprintf(" from %s to %s (UTC)", summaries[last].Day.Format(layout), summaries[0].Day.Format(layout))
	}
	return result
}

// lostBodies returns links to the user's exchanges in the time range that have lost a body. It counts rows, because the
// completeness summaries are not divided by team.
func (s *queryPages) lostBodies(r *site.Request) []site.Link {
	const maxReasons = 5

	ctx, cancel := context.WithTimeout(r.Context(), aggregationTimeout)
	defer cancel()
	period := table.Filter{Since: r.Filter.Since, Until: r.Filter.Until}

	var links []site.Link
	for _, noun := range []string{"request", "response"} {
		column := noun + "_omitted"
		counts, err := table.CountBy(ctx, r.Querier, period, column)
		if err != nil {
			s.LogError(fmt.Errorf("count lost bodies: %w", err))
			return nil
		}
		lost := slices.DeleteFunc(counts.Groups, func(g table.Group) bool { return completeness.BodyLoss(g.Values[0]) == "" })
		for _, group := range lost[:min(len(lost), maxReasons)] {
			omitted := group.Values[0]
			count := strutil.Count(group.Exchanges, noun)
			links = append(links, site.Link{
				Label: fmt.Sprintf("%s without a body (%s)", count, completeness.BodyLoss(omitted)),
				URL:   r.Filter.WithoutConditions().URL("/", column, omitted),
			})
		}
	}
	return links
}

// summarizeLosses describes the most serious loss in the completeness summaries, or else the time up to which no events
// are missing. It returns "" if neither is known.
func summarizeLosses(summaries []completeness.Summary, zone *time.Location) string {
	const timeFormat = "2 Jan 15:04:05"

	// If some summaries need attention, merge only those. Merge keeps only the earliest reason why completeness is
	// unproven (ProofLimit), so a harmless reason could hide a serious one.
	needsAttention := slices.ContainsFunc(summaries, completeness.Summary.NeedsAttention)
	var total completeness.Summary
	for _, summary := range summaries {
		if summary.NeedsAttention() == needsAttention {
			total.Merge(summary)
		}
	}

	provenUntil := total.ProvenUntil.In(zone).Format(timeFormat)
	switch {
	case total.Conflicts > 0:
		return strutil.Count(total.Conflicts, "event") + " may be forged"
	case total.Losses.Rows() > 0:
		return strutil.Count(total.Losses.Rows(), "row") + " lost in storage"
	case total.Missing > 0:
		return strutil.Count(total.Missing, "event") + " missing"
	case total.RequestsWhileOff > 0:
		return "Logging was off for " + strutil.Count(total.RequestsWhileOff, "request")
	case total.Losses.Bodies() > 0:
		return strutil.Count(total.Losses.Bodies(), "event") + " without a body"
	case total.MissingAtStart > 0:
		return strutil.Count(total.MissingAtStart, "event") + " lost, or older than the table"
	case total.Unsplit:
		return "Some messages were not logged one by one"
	case needsAttention:
		return "Events may be missing after " + provenUntil
	case total.Unnumbered || len(summaries) == 0:
		return ""
	default:
		return "No missing events found up to " + provenUntil
	}
}
