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

// maturityRow captures the first link in a row of the table of maturity, and the row's mark.
var maturityRow = regexp.MustCompile(`(?m)^\|[^|]*?\]\(([^)]+)[^|]*\| (Stable|Beta|Alpha) \|`)

// markedPart returns what a row marks, given its link: the whole page if that is alpha, and otherwise what the link
// names, which can be a section.
func markedPart(t *testing.T, link string) string {
	t.Helper()
	part := path.Join("docs/reference", link)
	if page, _, _ := strings.Cut(part, "#"); saysAlphaFirst(t, page) {
		return page
	}
	return part
}

// saysAlphaFirst reports whether the first paragraph of a page, or of the section in its anchor, has the notice.
func saysAlphaFirst(t *testing.T, part string) bool {
	t.Helper()
	page, anchor, hasAnchor := strings.Cut(part, "#")
	content := readFile(t, page)
	section := 0
	if hasAnchor {
		if section = slices.Index(headingAnchors(content), anchor); section < 0 {
			t.Fatalf("%s has no heading #%s", page, anchor)
		}
	}
	paragraph, _, _ := strings.Cut(strings.TrimSpace(markdownHeading.Split(content, -1)[section+1]), "\n")
	return strings.Contains(paragraph, "[alpha](../reference/stability.md)")
}

func TestIndexesAgreeWithTheTableOfMaturity(t *testing.T) {
	rows := maturityRow.FindAllStringSubmatch(readFile(t, "docs/reference/stability.md"), -1)
	if len(rows) < 10 {
		t.Fatalf("got %d rows, want at least 10", len(rows))
	}
	marks := make(map[string]string)
	for _, row := range rows {
		marks[markedPart(t, row[1])] = strings.ToLower(row[2])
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
	rows := maturityRow.FindAllStringSubmatch(readFile(t, "docs/reference/stability.md"), -1)
	if len(rows) == 0 {
		t.Fatal("the table of maturity has no rows")
	}
	for _, row := range rows {
		part := markedPart(t, row[1])
		if got, want := saysAlphaFirst(t, part), row[2] == "Alpha"; got != want {
			t.Errorf("%s: the first paragraph says alpha: got %t, want %t", part, got, want)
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
