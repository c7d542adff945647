/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"context"
	"fmt"
	"net/http"
	"time"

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
	// AuditWarning is the text of a link to the Audit page, or empty.
	AuditWarning string
}

func (s *Server) handleCompleteness(w http.ResponseWriter, r *request) error {
	now := s.now().UTC()
	verdicts, err := s.store.Completeness(r.Context(), now.AddDate(0, 0, -completenessDays))
	if err != nil {
		return fmt.Errorf("check completeness: %w", err)
	}
	view := completenessView{Now: now, Days: completenessDays, Verdicts: verdicts, AuditWarning: s.auditWarning()}
	s.render(w, http.StatusOK, "completeness.html", view)
	return nil
}

// completenessSummary returns the text of the link from the list to the Completeness page, or "" for no link.
func (s *Server) completenessSummary(ctx context.Context) string {
	verdicts, err := s.store.Completeness(ctx, s.now().UTC().AddDate(0, 0, -1))
	if err != nil {
		s.logError(fmt.Errorf("check completeness: %w", err))
		return "Completeness is unknown"
	}
	return summarizeCompleteness(verdicts)
}

// summarizeCompleteness returns the most serious finding in the verdicts of today and yesterday, or else the time up to
// which all of them are proven. It returns "" if there is no finding and no proof.
func summarizeCompleteness(verdicts []table.Completeness) string {
	const timeFormat = "Jan 2 15:04:05 UTC"

	var total table.Completeness
	for _, verdict := range verdicts {
		total.Merge(verdict)
	}

	provenUntil := total.ProvenUntil.UTC().Format(timeFormat)
	switch {
	case total.Conflicts > 0:
		return fmt.Sprintf("%d events since yesterday may be forged", total.Conflicts)
	case total.Missing > 0:
		return fmt.Sprintf("%d events are missing since yesterday", total.Missing)
	case total.MissingAtStart > 0:
		return fmt.Sprintf("%d events were lost, or are older than the table", total.MissingAtStart)
	case total.NeedsAttention():
		return "Events may be missing after " + provenUntil
	case total.Unnumbered || len(verdicts) == 0:
		return ""
	default:
		return "Known agents: complete from yesterday up to " + provenUntil
	}
}
