/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page

import (
	"fmt"
	"net/http"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// completenessDays is how many days the Completeness page looks back.
const completenessDays = 30

// completeness serves the Completeness page.
func (p *page) completeness(w http.ResponseWriter, _ *http.Request) {
	now := p.Table.Now().UTC()
	verdicts, err := p.Table.Completeness(now.AddDate(0, 0, -completenessDays))
	if err != nil {
		p.fail(w, http.StatusInternalServerError, err)
		return
	}
	p.show(w, "complete.html", map[string]any{"Verdicts": verdicts, "Now": now, "Days": completenessDays})
}

// completenessLink returns the text of the link from the list to the Completeness page, or "" for no link.
func (p *page) completenessLink() string {
	verdicts, err := p.Table.Completeness(p.Table.Now().UTC().AddDate(0, 0, -1))
	if err != nil {
		p.Logger.Error("failed to check completeness", zap.Error(err))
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
