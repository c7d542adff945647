/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func readRepositoryFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile("../../../" + path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

func TestEveryStepHasItsAnchor(t *testing.T) {
	_, path, _ := strings.Cut(guideURL, "/blob/main/")
	_, section, _ := strings.Cut(readRepositoryFile(t, path), "\n## The steps\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var headings []Step
	for _, match := range regexp.MustCompile(`(?m)^### (.+)$`).FindAllStringSubmatch(section, -1) {
		headings = append(headings, Step(match[1]))
	}
	if !slices.Equal(headings, Steps()) {
		t.Errorf("%s has the sections %q, want %q", path, headings, Steps())
	}
}

func TestVersionsMatchTheDocs(t *testing.T) {
	page := readRepositoryFile(t, "docs/install/README.md")
	wanted := []string{"versions before " + minKubernetes}
	for _, p := range projects {
		wanted = append(wanted, "| "+p.title+" | "+p.tested)
	}
	for _, want := range wanted {
		if !strings.Contains(page, want) {
			t.Errorf("the supported versions do not include %q", want)
		}
	}
}
