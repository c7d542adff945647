/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

func (s *Server) registerCompletenessRoutes() {
	s.handle("GET /complete", s.handleCompleteness)
}

// completenessDays is how many days the Completeness page looks back.
const completenessDays = 30

type completenessView struct {
	Now      time.Time
	Days     int
	Verdicts []table.Completeness
	// VolumeDays may lack events of services that have no verdict.
	VolumeDays []string
}

func (s *Server) handleCompleteness(w http.ResponseWriter, r *request) error {
	now := s.now().UTC()
	since := now.AddDate(0, 0, -completenessDays)
	verdicts, err := s.store.Completeness(r.Context(), since)
	if err != nil {
		return fmt.Errorf("check completeness: %w", err)
	}
	removals, err := s.store.Removals(r.Context())
	if err != nil {
		return fmt.Errorf("list removals: %w", err)
	}
	view := completenessView{Now: now, Days: completenessDays, Verdicts: verdicts}
	view.VolumeDays = removals.Between(since, time.Time{})[table.RemovedWithVolume]
	s.renderPage(w, r, http.StatusOK, "Completeness", "losses.html", view)
	return nil
}

// completenessSummary returns the text of the link from the list to the Completeness page, or "" for no link.
func (s *Server) completenessSummary(ctx context.Context) string {
	now := s.now().UTC()
	verdicts, err := s.store.Completeness(ctx, now.AddDate(0, 0, -completenessDays))
	if err != nil {
		s.logError(fmt.Errorf("check completeness: %w", err))
		return "Completeness is unknown"
	}
	return summarizeCompleteness(verdicts, now)
}

// lostBodies returns links to the user's exchanges of today and yesterday that have lost a body. It counts rows,
// because the verdicts are not divided by team.
func (s *Server) lostBodies(r *request) []link {
	const maxReasons = 5

	ctx, cancel := context.WithTimeout(r.Context(), aggregationTimeout)
	defer cancel()
	yesterday := s.now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -1)

	var links []link
	for _, noun := range []string{"request", "response"} {
		column := noun + "_omitted"
		counts, err := table.CountBy(ctx, r.querier, table.Filter{Since: yesterday}, column)
		if err != nil {
			s.logError(fmt.Errorf("count lost bodies: %w", err))
			return nil
		}
		lost := slices.DeleteFunc(counts.Groups, func(g table.Group) bool { return table.BodyLoss(g.Values[0]) == "" })
		for _, group := range lost[:min(len(lost), maxReasons)] {
			omitted := group.Values[0]
			count := strutil.Count(group.Exchanges, noun)
			links = append(links, link{
				Label: fmt.Sprintf("%s without a body (%s) since yesterday", count, table.BodyLoss(omitted)),
				URL:   "/?" + url.Values{column: {omitted}, "since": {yesterday.Format(time.RFC3339)}}.Encode(),
			})
		}
	}
	return links
}

// summarizeCompleteness returns the most serious finding in the verdicts of today and yesterday, or else the time up to
// which all of them are proven. It returns "" if there is no finding and no proof.
func summarizeCompleteness(verdicts []table.Completeness, now time.Time) string {
	const timeFormat = "2 Jan 15:04:05 UTC"
	yesterday := now.Truncate(24*time.Hour).AddDate(0, 0, -1)

	// The period is named only if it leaves something out. A young table would claim a time before it existed.
	var period string
	var total table.Completeness
	hasVerdict := false
	for _, verdict := range verdicts {
		if verdict.Day.Before(yesterday) {
			period = " since yesterday"
			continue
		}
		total.Merge(verdict)
		hasVerdict = true
	}

	provenUntil := total.ProvenUntil.UTC().Format(timeFormat)
	switch {
	case total.Conflicts > 0:
		return strutil.Count(total.Conflicts, "event") + period + " may be forged"
	case total.Losses.Rows() > 0:
		return strutil.Count(total.Losses.Rows(), "row") + " lost in storage" + period
	case total.Missing > 0:
		return strutil.Count(total.Missing, "event") + " missing" + period
	case total.Losses.Bodies() > 0:
		return strutil.Count(total.Losses.Bodies(), "event") + " without a body" + period
	case total.MissingAtStart > 0:
		return strutil.Count(total.MissingAtStart, "event") + " lost, or older than the table"
	case total.Unsplit:
		return "Some messages" + period + " were not logged one by one"
	case total.NeedsAttention():
		return "Events may be missing after " + provenUntil
	case total.Unnumbered || !hasVerdict:
		return ""
	default:
		return "No missing events found" + period + " up to " + provenUntil
	}
}
