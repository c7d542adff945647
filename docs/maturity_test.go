/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package docs

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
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

func TestLayoutAssignsEachFolderToAPart(t *testing.T) {
	parts := regexp.MustCompile(`(?m)^\| The (logger|inference table|CLI) \|(.*)\|(.*)\|$`).
		FindAllStringSubmatch(readFile(t, "README.md"), -1)
	if len(parts) != 3 {
		t.Fatalf("got the parts %q, want 3", parts)
	}
	for column, parent := range map[int]string{2: "cmd", 3: "pkg"} {
		var got, want []string
		for _, part := range parts {
			folders := strings.Fields(strings.NewReplacer("`", "", ",", "").Replace(part[column]))
			got = append(got, folders...)
			pattern := "./" + parent + "/{" + strings.Join(slices.Sorted(slices.Values(folders)), ",") + "}/..."
			if part[1] == "logger" && !strings.Contains(readFile(t, "CONTRIBUTING.md"), pattern) {
				t.Errorf("CONTRIBUTING.md does not test %s", pattern)
			}
		}
		entries, err := os.ReadDir(filepath.Join(repositoryRoot, parent))
		if err != nil {
			t.Fatal(err)
		}
		for _, entry := range entries {
			want = append(want, entry.Name())
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("the README has the folders %q of %s, want %q", got, parent, want)
		}
	}
}
