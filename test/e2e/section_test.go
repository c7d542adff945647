//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	installPage    = "docs/install/README.md"
	kservePage     = "docs/install/kserve.md"
	knativePage    = "docs/install/knative.md"
	queueProxyPage = "docs/install/queue-proxy.md"
)

var (
	sectionHeading = regexp.MustCompile(`(?m)^#+ (.+)$`)
	// linkedStep captures the page and the anchor of the link with which a numbered step begins.
	linkedStep       = regexp.MustCompile(`(?m)^\d+\. \[[^\]]+\]\(([^)#]*)#([^)]+)\)`)
	nonAnchorPattern = regexp.MustCompile(`[^a-z0-9 _-]`)
)

// readSection returns the text from a heading to the next one. link is a path from the repository root, with an anchor.
func readSection(t *testing.T, link string) string {
	t.Helper()
	file, anchor, _ := strings.Cut(link, "#")
	page := readPage(t, file)
	sections := sectionHeading.Split(page, -1)[1:]
	for i, heading := range sectionHeading.FindAllStringSubmatch(page, -1) {
		words := nonAnchorPattern.ReplaceAllString(strings.ToLower(heading[1]), "")
		if strings.ReplaceAll(words, " ", "-") == anchor {
			return sections[i]
		}
	}
	t.Fatalf("%s has no heading #%s", file, anchor)
	return ""
}

// readSteps returns sections as a reader follows them: a numbered step that begins with a link to another section
// stands for that section. No section is read twice.
func readSteps(t *testing.T, links ...string) string {
	t.Helper()
	isRead := make(map[string]bool)
	var read func(link string) string
	read = func(link string) string {
		if isRead[link] {
			return ""
		}
		isRead[link] = true
		file, _, _ := strings.Cut(link, "#")
		return linkedStep.ReplaceAllStringFunc(readSection(t, link), func(step string) string {
			match := linkedStep.FindStringSubmatch(step)
			target := file
			if match[1] != "" {
				target = path.Join(path.Dir(file), match[1])
			}
			return read(target + "#" + match[2])
		})
	}
	var steps strings.Builder
	for _, link := range links {
		steps.WriteString(read(link))
	}
	return steps.String()
}

// replaceEach applies pairs of old and new text at once. Each old text must occur.
func replaceEach(t *testing.T, text string, replacements ...string) string {
	t.Helper()
	for pair := range slices.Chunk(replacements, 2) {
		if !strings.Contains(text, pair[0]) {
			t.Fatalf("the page lacks %q", pair[0])
		}
	}
	return strings.NewReplacer(replacements...).Replace(text)
}

// withoutCheckSteps returns the replacements that adapt the verification of a page to another of the page's methods,
// for which sidenote check does not report absentSteps.
func withoutCheckSteps(t *testing.T, page string, absentSteps ...string) []string {
	t.Helper()
	var replacements []string
	for line := range strings.Lines(readSection(t, page+"#verify-the-installation")) {
		match := checkLine.FindStringSubmatch(strings.TrimSpace(line))
		if match != nil && slices.Contains(absentSteps, match[2]) {
			replacements = append(replacements, line, "")
		}
	}
	return replacements
}
