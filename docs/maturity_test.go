/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package docs

import (
	"path"
	"regexp"
	"strings"
	"testing"
)

// maturityRow captures the first page that a row of the table of maturity links to, and the row's mark.
var maturityRow = regexp.MustCompile(`(?m)^\|[^|]*?\]\(([^)#]+)[^|]*\| (Stable|Beta|Alpha) \|`)

func TestIndexAgreesWithTheTableOfMaturity(t *testing.T) {
	rows := maturityRow.FindAllStringSubmatch(readFile(t, "docs/reference/stability.md"), -1)
	if len(rows) < 10 {
		t.Fatalf("got %d rows, want at least 10", len(rows))
	}
	marks := make(map[string]string)
	for _, row := range rows {
		marks[path.Join("reference", row[1])] = strings.ToLower(row[2])
	}

	entry := regexp.MustCompile(`(?m)^ *- \[.*?\]\(([^)]+)\).*?(?: \((alpha|beta)\))?$`)
	for _, match := range entry.FindAllStringSubmatch(readFile(t, "docs/README.md"), -1) {
		page, got := match[1], match[2]
		want := strings.TrimPrefix(marks[page], "stable")
		if got != want && (got == "alpha" || want != "") {
			t.Errorf("the index marks %s as %q, want %q", page, got, want)
		}
	}
}
