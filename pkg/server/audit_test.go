/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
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
