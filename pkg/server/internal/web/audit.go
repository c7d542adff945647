/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"net/http"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	auditPath = "/audit"
	// maxAuditRows bounds each table of the Audit page.
	maxAuditRows = 500
)

func (s *Server) registerAuditRoutes() {
	s.handle("GET "+auditPath, s.handleAudit)
	s.handle("POST "+auditPath, func(w http.ResponseWriter, r *request) error {
		s.verifier.Request()
		http.Redirect(w, r.Request, auditPath, http.StatusSeeOther)
		return nil
	})
}

type auditView struct {
	table.VerifierStatus
	Discrepancies []table.Discrepancy
	Rewritten     []string
	// Erasures has the latest first.
	Erasures []table.SealedErasure
	// IsCut is set if one of the lists is incomplete.
	IsCut bool
}

func (s *Server) handleAudit(w http.ResponseWriter, _ *request) error {
	view := auditView{VerifierStatus: s.verifier.Status()}
	if last := view.Last; last != nil {
		view.Discrepancies = last.Discrepancies[:min(len(last.Discrepancies), maxAuditRows)]
		view.Rewritten = last.Rewritten[:min(len(last.Rewritten), maxAuditRows)]
		view.Erasures = slices.Clone(last.Erasures[max(len(last.Erasures)-maxAuditRows, 0):])
		slices.Reverse(view.Erasures)
		view.IsCut = max(len(last.Discrepancies), len(last.Rewritten), len(last.Erasures)) > maxAuditRows
	}
	s.render(w, http.StatusOK, "audit.html", view)
	return nil
}

// auditWarning returns the text of a link that takes the place of the one to the Completeness page, or "". That all
// events have arrived means little if their rows may have changed since.
func (s *Server) auditWarning() string {
	if s.verifier == nil {
		return ""
	}
	status := s.verifier.Status()
	switch {
	case status.Last != nil && status.Last.Verdict == table.VerdictFailed:
		return "Verification failed: the files do not match their seals"
	case status.Err != nil:
		return "The files could not be verified"
	case status.Last != nil && len(status.Last.Rewritten) > 0:
		return "The rows are intact, but another program has rewritten files"
	default:
		return ""
	}
}
