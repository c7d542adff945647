/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package frozen holds this build to the two lists of what docs/reference/stability.md promises.
package frozen

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

const (
	frozenList     = "interfaces.txt"
	documentedList = "documented.txt"

	firstRelease = "0.1.0"
	unreleased   = "Unreleased"
)

// releaseChecksums keeps a line from being deleted or changed together with the code. Never change an entry.
var releaseChecksums = map[string]map[string]string{
	frozenList:     {firstRelease: "9c8d13c18bc3340f2246a55737cb6b6a7c2c5d068e49b1b796495a6398ce337b"},
	documentedList: {firstRelease: "6f02a850b74182df807c3f885f34010cd97bc87b87fca0e9acc7138fdd8f867c"},
}

// newAttributePrefixes are reserved, so no owner's attribute has a name that begins with one of them.
var newAttributePrefixes = []string{"genai", "mcp", "sidenote"}

func TestFrozenInterfaces(t *testing.T) {
	releases := readList(t, frozenList)
	build := describeFrozen(t)

	for _, line := range slices.Sorted(maps.Keys(releases)) {
		if _, holds := build[line]; !holds {
			t.Errorf("this line of %s no longer holds, so undo the change:\n%s", frozenList, line)
		}
		if problem := checkRules(line, releases); problem != "" {
			t.Errorf("%s: %s", line, problem)
		}
	}
	checkComplete(t, frozenList, releases, build)
}

func TestDocumentedInterfaces(t *testing.T) {
	releases := readList(t, documentedList)
	build := describeDocumented(t)
	frozen := readList(t, frozenList)
	steps := readFile(t, root+"CHANGELOG.md")
	earlierReleases, _ := filepath.Glob(root + "changelog/*.md") // The pattern is valid.
	for _, path := range earlierReleases {
		steps += readFile(t, path)
	}

	for _, line := range slices.Sorted(maps.Keys(releases)) {
		// A comment names the whole line, because a step may well mention a flag that still exists.
		marker := fmt.Sprintf("<!-- breaks: %s -->", line)
		if strings.Contains(steps, marker) {
			continue
		}
		if _, holds := build[line]; !holds && !isLoosened(line, build) {
			t.Errorf("a line of %s no longer holds. Undo the change, or give CHANGELOG.md an upgrade step with:\n%s",
				documentedList, marker)
		}
		if isNewLimit(line, releases, frozen) {
			t.Errorf("existing objects may exceed a new limit. Remove it, or give CHANGELOG.md an upgrade step with:\n%s",
				marker)
		}
	}
	checkComplete(t, documentedList, releases, build)
}

// checkComplete fails if the list lacks a line of the build.
func checkComplete(t *testing.T, list string, releases map[string]string, build description) {
	var missing []string
	for line, isNeeded := range build {
		if isNeeded && releases[line] == "" {
			missing = append(missing, line)
		}
	}
	if len(missing) > 0 {
		slices.Sort(missing)
		t.Errorf("users can rely on these lines, so add them to the end of %s:\n%s", list, strings.Join(missing, "\n"))
	}
}

// cutLimit splits "limit KIND PATH KEYWORD VALUE" before its value.
func cutLimit(line string) (name, value string, isLimit bool) {
	words := strings.SplitN(line, " ", 5)
	if words[0] != "limit" {
		return "", "", false
	}
	return strings.Join(words[:4], " "), words[4], true
}

// isLoosened reports whether a line is a CRD's limit that the build has removed or widened, which breaks no object.
func isLoosened(line string, build description) bool {
	name, before, isLimit := cutLimit(line)
	if !isLimit {
		return false
	}
	for other := range build {
		if otherName, now, _ := cutLimit(other); otherName == name {
			a, errBefore := strconv.ParseFloat(before, 64)
			b, errNow := strconv.ParseFloat(now, 64)
			return errBefore == nil && errNow == nil && (b > a) == strings.Contains(name, " max")
		}
	}
	return true
}

// isNewLimit reports whether a line limits a released field for the first time.
func isNewLimit(line string, releases, frozen map[string]string) bool {
	name, _, isLimit := cutLimit(line)
	if !isLimit || releases[line] != unreleased {
		return false
	}
	words := strings.Fields(line)
	return hasReleased(frozen, "field "+words[1]+" "+words[2]+" ") && !hasReleased(releases, name+" ")
}

func hasReleased(releases map[string]string, prefix string) bool {
	for line, release := range releases {
		if release != unreleased && strings.HasPrefix(line, prefix) {
			return true
		}
	}
	return false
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

// readList maps each line of a list to the release that has added it, and verifies the checksums of the releases.
func readList(t *testing.T, list string) map[string]string {
	releases := make(map[string]string)
	sections := make(map[string]string)
	var release string
	for line := range strings.Lines(readFile(t, list)) {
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
	if !maps.Equal(checksums, releaseChecksums[list]) {
		t.Errorf("%s may only grow, below the heading %q: got the checksums %v, want %v",
			list, unreleased, checksums, releaseChecksums[list])
	}
	return releases
}
