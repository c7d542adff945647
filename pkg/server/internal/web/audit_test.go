/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"errors"
	"net/http"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

type fakeVerifier struct {
	status table.VerifierStatus
}

func (v *fakeVerifier) Status() table.VerifierStatus { return v.status }

func (v *fakeVerifier) Request() { v.status.IsRunning = true }

func TestAudit(t *testing.T) {
	const (
		complete = "No missing events found up to 21 Dec 12:10:30 UTC"
		mismatch = "Verification failed: the files do not match their seals"
	)
	intact := &table.Verification{
		Verdict:   table.VerdictIntact,
		Time:      now,
		RowCounts: table.RowCounts{Intact: 12, Erased: 3},
		Chains:    []table.ChainSummary{{Key: "my-key", Seals: 4, LastSeal: "my-hash", LastTime: now}},
		Erasures:  []table.SealedErasure{{Time: now, Rows: 3, Reason: "<ticket 7>"}},
	}
	failed := &table.Verification{
		Verdict:       table.VerdictFailed,
		Discrepancies: []table.Discrepancy{{File: "my.parquet", Problem: "1 altered"}},
	}
	tests := map[string]struct {
		status    table.VerifierStatus
		wantLink  string
		wantTexts []string
	}{
		"not yet": {wantLink: complete, wantTexts: []string{">Not verified"}},
		"intact": {
			status:   table.VerifierStatus{Last: intact},
			wantLink: complete,
			wantTexts: []string{
				">Intact<", "2026-12-21 12:10:30: 12 intact, 3 erased", "my-key", "my-hash",
				"<td>3<", "&lt;ticket 7&gt;",
			},
		},
		"shared catalog": {
			status:    table.VerifierStatus{Last: &table.Verification{Verdict: table.VerdictPartial}},
			wantLink:  complete,
			wantTexts: []string{">Partly verified<"},
		},
		"rewritten": {
			status: table.VerifierStatus{
				Last: &table.Verification{Verdict: table.VerdictRewritten, Rewritten: []string{"spark.parquet"}},
			},
			wantLink:  "The rows are intact, but another program has rewritten files",
			wantTexts: []string{"files were rewritten<", ">spark.parquet<"},
		},
		"lost row": {
			status: table.VerifierStatus{Last: &table.Verification{
				Verdict: table.VerdictLost,
				Chains: []table.ChainSummary{{
					IncompleteDays: []table.DayCounts{{Day: "2026-11-01", Missing: 2, Losses: table.Losses{table.LossStorage: 1}}},
				}},
			}},
			wantLink:  complete,
			wantTexts: []string{">Rows were lost in storage<", "2026-11-01 is incomplete: 2 missing; 1 lost in storage."},
		},
		"failed": {
			status:    table.VerifierStatus{Last: failed},
			wantLink:  mismatch,
			wantTexts: []string{"do not match", "my.parquet", "1 altered<"},
		},
		"error after a success": {
			status:    table.VerifierStatus{Last: intact, Err: errors.New("broken disk")},
			wantLink:  "The files could not be verified",
			wantTexts: []string{"broken disk"},
		},
		"error after a failure": {
			status:   table.VerifierStatus{Last: failed, Err: errors.New("broken disk")},
			wantLink: mismatch,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			store := newStore()
			store.verdicts = []table.Completeness{{Day: now, ProvenUntil: now, Limit: table.LimitRunning}}
			options := web.Options{Store: store, Replays: store.replays, Verifier: &fakeVerifier{tc.status}, Now: fixedClock}
			c := client{t: t, handler: web.New(options)}

			assertEqual(t, "link", c.get("/").find(`id="completeness"[^>]*>([^<]*)`), tc.wantLink)
			c.get("/audit").assertContains(append(tc.wantTexts, "Verify now")...)

			c.do(http.MethodPost, "/audit", nil).assertStatus(http.StatusSeeOther)
			c.get("/audit").assertContains("Verifying")
		})
	}
}
