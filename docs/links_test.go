/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package docs contains only tests, which check the links and examples of the documentation.
package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const repositoryRoot = ".."

var (
	markdownLink     = regexp.MustCompile(`\]\(([^)#\s]*)(?:#([^)\s]+))?\)`)
	sourceLink       = regexp.MustCompile(`(?:[^\w/.-]|sidenote/blob/main/)(docs/[\w/-]+\.md)(?:#([\w-]+))?`)
	markdownHeading  = regexp.MustCompile(`(?m)^#+ (.+)$`)
	nonAnchorPattern = regexp.MustCompile(`[^a-z0-9 _-]`)
)

func TestLinksResolve(t *testing.T) {
	pages := readMarkdownFiles(t)
	links := 0
	for path, content := range pages {
		for _, match := range markdownLink.FindAllStringSubmatch(content, -1) {
			link, anchor := match[1], match[2]
			if strings.Contains(link, "://") {
				continue
			}
			links++

			target := path
			if link != "" {
				target = filepath.Join(filepath.Dir(path), link)
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: broken link %s", path, link)
				continue
			}
			if anchor != "" && !slices.Contains(headingAnchors(pages[target]), anchor) {
				t.Errorf("%s: %s has no heading #%s", path, target, anchor)
			}
		}
	}
	if links < len(pages) {
		t.Errorf("got only %d links in %d pages", links, len(pages))
	}
}

// Alerts, error messages and manifests link to pages and headings, and GitHub cannot redirect a heading.
func TestLinksInSourceFilesResolve(t *testing.T) {
	pages := readMarkdownFiles(t)
	headings := 0
	for path, content := range readFiles(t, ".go", ".yaml", ".json", ".sh", ".html") {
		for _, match := range sourceLink.FindAllStringSubmatch(content, -1) {
			link, anchor := match[1], match[2]
			page, exists := pages[filepath.Join(repositoryRoot, link)]
			switch {
			case !exists:
				t.Errorf("%s: broken link %s", path, link)
			case anchor == "":
			case slices.Contains(headingAnchors(page), anchor):
				headings++
			default:
				t.Errorf("%s: %s has no heading #%s", path, link, anchor)
			}
		}
	}
	if headings == 0 {
		t.Error("found no link to a heading")
	}
}

func TestEachIndexListsItsPages(t *testing.T) {
	loggerIndex := readFile(t, "docs/README.md")
	tableIndex := readFile(t, "docs/table/README.md")
	for path := range readMarkdownFiles(t) {
		page, isDocsPage := strings.CutPrefix(filepath.ToSlash(path), "../docs/")
		if !isDocsPage || page == "README.md" {
			continue
		}
		tablePage, isTablePage := strings.CutPrefix(page, "table/")
		wantInTableIndex := isTablePage && tablePage != "README.md"
		if wantInTableIndex && !strings.Contains(tableIndex, "]("+tablePage+")") {
			t.Errorf("docs/table/README.md does not link to %s", tablePage)
		}
		wantInLoggerIndex := !wantInTableIndex || tablePage == "architecture.md" // It is listed for contributors.
		if got := strings.Contains(loggerIndex, "]("+page+")"); got != wantInLoggerIndex {
			t.Errorf("docs/README.md links to %s: got %t, want %t", page, got, !got)
		}
	}
}

// headingAnchors returns the anchors that GitHub derives from the headings of a page.
func headingAnchors(page string) []string {
	var anchors []string
	for _, match := range markdownHeading.FindAllStringSubmatch(page, -1) {
		anchor := nonAnchorPattern.ReplaceAllString(strings.ToLower(match[1]), "")
		anchors = append(anchors, strings.ReplaceAll(anchor, " ", "-"))
	}
	return anchors
}

func readMarkdownFiles(t *testing.T) map[string]string {
	t.Helper()
	return readFiles(t, ".md")
}

// readFiles returns the contents of the repository's files with some extensions, by path relative to this directory.
func readFiles(t *testing.T, extensions ...string) map[string]string {
	t.Helper()
	files := make(map[string]string)
	err := filepath.WalkDir(repositoryRoot, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			isHidden := path != repositoryRoot && strings.HasPrefix(entry.Name(), ".")
			isBuildOutput := path == filepath.Join(repositoryRoot, "bin")
			if isHidden || isBuildOutput {
				return filepath.SkipDir
			}
			return nil
		}
		if !slices.Contains(extensions, filepath.Ext(path)) {
			return nil
		}
		content, err := os.ReadFile(path)
		files[path] = string(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(files) == 0 {
		t.Fatalf("found no files with the extensions %v", extensions)
	}
	return files
}

// readFile returns the contents of a file, given its path from the repository root.
func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(repositoryRoot, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
