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

func TestIndexesAgreeWithTheTableOfMaturity(t *testing.T) {
	rows := maturityRow.FindAllStringSubmatch(readFile(t, "docs/reference/stability.md"), -1)
	if len(rows) < 10 {
		t.Fatalf("got %d rows, want at least 10", len(rows))
	}
	marks := make(map[string]string)
	for _, row := range rows {
		marks[path.Join("docs/reference", row[1])] = strings.ToLower(row[2])
	}

	entry := regexp.MustCompile(`\]\(([^)]+)\)(?: \((alpha|beta)\))?`)
	for _, directory := range []string{"docs", "docs/table"} {
		for _, match := range entry.FindAllStringSubmatch(readFile(t, directory+"/README.md"), -1) {
			page, got := path.Join(directory, match[1]), match[2]
			if want := strings.TrimPrefix(marks[page], "stable"); got != want {
				t.Errorf("the index of %s marks %s as %q, want %q", directory, page, got, want)
			}
		}
	}
}

func TestAlphaPagesSaySoFirst(t *testing.T) {
	const firstLines = 3
	rows := maturityRow.FindAllStringSubmatch(readFile(t, "docs/reference/stability.md"), -1)
	if len(rows) == 0 {
		t.Fatal("the table of maturity has no rows")
	}
	for _, row := range rows {
		page, mark := path.Join("docs/reference", row[1]), row[2]
		lines := strings.Split(readFile(t, page), "\n")
		got := strings.Contains(strings.Join(lines[:firstLines], "\n"), "[alpha](../reference/stability.md)")
		if want := mark == "Alpha"; got != want {
			t.Errorf("%s: the first %d lines say alpha: got %t, want %t", page, firstLines, got, want)
		}
	}
}

func TestLayoutAssignsEachFolderToAPart(t *testing.T) {
	_, layout, _ := strings.Cut(readFile(t, "docs/architecture/README.md"), "\n## Packages\n")
	layout, _, _ = strings.Cut(layout, "\n## ")
	parts := strings.Split(layout, "\n**The ")[1:]
	if len(parts) != 3 {
		t.Fatalf("got the parts %q, want 3", parts)
	}
	// A folder is named in the text, or at the start of a line in the listing of pkg.
	mentions := map[string]*regexp.Regexp{
		"cmd": regexp.MustCompile("`cmd/([a-z-]+)`"),
		"pkg": regexp.MustCompile("(?:`pkg/|\n  )([a-z]+(?:, [a-z]+)*)(?:`|  )"),
	}
	for parent, mention := range mentions {
		var got, want []string
		for _, part := range parts {
			var folders []string
			for _, match := range mention.FindAllStringSubmatch(part, -1) {
				folders = append(folders, strings.Split(match[1], ", ")...)
			}
			got = append(got, folders...)
			pattern := "./" + parent + "/{" + strings.Join(slices.Sorted(slices.Values(folders)), ",") + "}/..."
			if strings.HasPrefix(part, "logger") && !strings.Contains(readFile(t, "CONTRIBUTING.md"), pattern) {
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
			t.Errorf("the architecture page has the folders %q of %s, want %q", got, parent, want)
		}
	}
}
