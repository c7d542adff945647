/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server_test

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// verifyNow does what the button of the Audit page does, and returns that page once it has the result.
func (s *runningServer) verifyNow() string {
	s.t.Helper()
	header := http.Header{"Authorization": {"Bearer " + token}}
	for method := http.MethodPost; ; method = http.MethodGet {
		status, page := s.do(method, s.uiURL+"/audit", header, "")
		if status != http.StatusOK {
			s.t.Fatalf("%s /audit: got %d %s", method, status, page)
		}
		if !strings.Contains(page, "Verifying") {
			return page
		}
	}
}

func TestDayOfDamagedFileIsNotComplete(t *testing.T) {
	dir := t.TempDir()
	s := startServer(t, dir)
	sendExchange(s, "first")
	s.shutdown()
	files, _ := filepath.Glob(filepath.Join(dir, "day=*", "*"))
	content, err := os.ReadFile(files[0])
	mustSucceed(t, err)

	s = startServer(t, dir)
	assertDamaged := func(when string, want bool) {
		t.Helper()
		verdicts, err := s.client.Completeness(t.Context(), time.Now().Add(-time.Hour))
		mustSucceed(t, err)
		isDamaged := func(verdict table.Completeness) bool { return verdict.Limit == table.LimitDamaged }
		if got := slices.ContainsFunc(verdicts, isDamaged); got != want {
			t.Errorf("%s: got the verdicts %q, want a damaged day: %t", when, verdicts, want)
		}
	}

	mustSucceed(t, os.Truncate(files[0], 100))
	_, err = table.Count(t.Context(), s.client, table.Filter{})
	mustSucceed(t, err)
	assertDamaged("after a query of a corrupt file", true)

	mustSucceed(t, os.Remove(files[0]))
	s.verifyNow()
	assertDamaged("after a verification without the file", true)

	mustSucceed(t, os.WriteFile(files[0], content, 0o600))
	s.verifyNow()
	assertDamaged("after a verification of the restored file", false)
}

func TestServerVerifiesItsFiles(t *testing.T) {
	dir := t.TempDir()
	s := startServer(t, dir)
	assertAudit := func(wantText, wantDiscrepancies string) {
		t.Helper()
		if page := s.verifyNow(); !strings.Contains(page, wantText) {
			t.Errorf("got a page without %q: %s", wantText, page)
		}
		want := "\nsidenote_table_verification_discrepancies " + wantDiscrepancies + "\n"
		if _, metrics := s.do(http.MethodGet, s.eventURL+"/metrics", nil, ""); !strings.Contains(metrics, want) {
			t.Errorf("got metrics without %q", want)
		}
	}
	assertAudit("Nothing is sealed", "0")

	s.send("request", "first", firstRequest)
	s.send("response", "first", firstResponse)
	s.shutdown()
	s = startServer(t, dir)
	assertAudit("1 intact, 0 erased", "0")

	// Only the volume knows that these existed.
	files, _ := filepath.Glob(filepath.Join(dir, "day=*"))
	for _, path := range append(files, filepath.Join(dir, "seals")) {
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
	}
	assertAudit("no chain has the expected seal", "2")
}
