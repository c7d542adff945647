/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package frozen holds this build to interfaces.txt, the list of what docs/reference/stability.md freezes.
package frozen

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

const (
	listFile     = "interfaces.txt"
	firstRelease = "0.1.0"
	unreleased   = "Unreleased"
)

// releaseChecksums keeps a line from being deleted or changed together with the code. Never change an entry.
var releaseChecksums = map[string]string{
	firstRelease: "9c8d13c18bc3340f2246a55737cb6b6a7c2c5d068e49b1b796495a6398ce337b",
}

// newAttributePrefixes are reserved, so no owner's attribute has a name that begins with one of them.
var newAttributePrefixes = []string{"genai", "mcp", "sidenote"}

func TestFrozenInterfaces(t *testing.T) {
	releases := readList(t)
	build := describeBuild(t)

	for _, line := range slices.Sorted(maps.Keys(releases)) {
		if _, holds := build[line]; !holds {
			t.Errorf("this line of %s no longer holds, so undo the change:\n%s", listFile, line)
		}
		if problem := checkRules(line, releases); problem != "" {
			t.Errorf("%s: %s", line, problem)
		}
	}

	var missing []string
	for line, isFrozen := range build {
		if isFrozen && releases[line] == "" {
			missing = append(missing, line)
		}
	}
	if len(missing) > 0 {
		slices.Sort(missing)
		t.Errorf("the next release freezes these lines, so add them to the end of %s:\n%s",
			listFile, strings.Join(missing, "\n"))
	}
}

// checkRules returns why a line could break a user, or "".
func checkRules(line string, releases map[string]string) string {
	words := strings.Fields(line)
	isNew := releases[line] != firstRelease
	switch words[0] {
	case "attribute":
		name := words[1]
		if len(name) > metadata.MaxNameLength {
			return fmt.Sprintf("CloudEvents recommends at most %d characters", metadata.MaxNameLength)
		}
		hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
		if isNew && !slices.ContainsFunc(newAttributePrefixes, hasPrefix) {
			return fmt.Sprintf("an owner may use this name already, so begin it with one of %q", newAttributePrefixes)
		}
	case "column":
		if isNew && !strings.Contains(words[2], "_") {
			return "the column would hide an owner's attribute of the same name, so give its name an underscore"
		}
		hasDefault := func(column *table.Column) bool { return column.Name == words[2] && column.HasDefault }
		if isNew && slices.ContainsFunc(table.Columns, hasDefault) {
			return "a merge would write the default into older rows, which must stay NULL, so use *bool or *int64"
		}
	case "field":
		if isNew && strings.HasSuffix(line, " required") && isParentOlder(words, releases) {
			return "existing objects lack this field, so make it optional"
		}
	}
	return ""
}

// isParentOlder reports whether a field of a CRD belongs to an object of an earlier release.
func isParentOlder(words []string, releases map[string]string) bool {
	kind, path := words[1], words[2]
	parent := fmt.Sprintf("field %s %s ", kind, path[:strings.LastIndex(path, ".")])
	for line, release := range releases {
		if strings.HasPrefix(line, parent) {
			return release != releases[strings.Join(words, " ")]
		}
	}
	return false
}

// readList maps each line of the list to the release that has added it, and verifies the checksums of the releases.
func readList(t *testing.T) map[string]string {
	releases := make(map[string]string)
	sections := make(map[string]string)
	var release string
	for line := range strings.Lines(readFile(t, listFile)) {
		line = strings.TrimSpace(line)
		if heading, isHeading := strings.CutPrefix(line, "## "); isHeading {
			release = heading
		} else if line != "" && !strings.HasPrefix(line, "#") {
			releases[line] = release
			sections[release] += line + "\n"
		}
	}

	delete(sections, unreleased)
	checksums := make(map[string]string)
	for release, section := range sections {
		checksums[release] = fmt.Sprintf("%x", sha256.Sum256([]byte(section)))
	}
	if !maps.Equal(checksums, releaseChecksums) {
		t.Errorf("%s may only grow, below the heading %q: got the checksums %v, want %v",
			listFile, unreleased, checksums, releaseChecksums)
	}
	return releases
}
