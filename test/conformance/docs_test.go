/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package conformance

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

const (
	contractPath  = "../../docs/reference/events.md"
	filteringPath = "../../docs/reference/filtering.md"
	// omittedHeading follows the part of the contract that defines event types and attributes.
	omittedHeading = "## Omitted bodies"
)

// exampleEventPattern matches an example event, which the page shows as one line of JSON.
var exampleEventPattern = regexp.MustCompile(`(?m)^{"specversion.*}$`)

func TestStepsCoverContract(t *testing.T) {
	// checkReportEvent covers the "report" row, and TestDriftEventMatchesExample the "drift" row.
	// The tests of the packages exchangeevent and ingest cover the rows "exchange" and "score".
	// Pseudonyms need a key, which a step cannot mount. The tests of the package event and TestPseudonyms cover them.
	got := []string{"report", "drift", "exchange", "score", "sidenotepseudonyms"}
	for _, step := range Steps {
		got = append(got, step.Row)
	}
	want := append(contractRows(readContract(t)), contentModesSection)

	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("steps do not match the table rows in %s:\n got %q\nwant %q", contractPath, got, want)
	}
}

func TestExamplesUseDocumentedAttributes(t *testing.T) {
	contract := readContract(t)

	// These fields have no row: CloudEvents defines the first four, and "team" is the examples' custom attribute.
	allowedFields := []string{"specversion", "type", "data", "data_base64", "team"}
	for _, row := range contractRows(contract) {
		allowedFields = append(allowedFields, strings.Split(row, ", ")...)
	}

	examples := exampleEventPattern.FindAllString(contract, -1)
	if len(examples) != 5 {
		t.Fatalf("got %d example events, want 5 (one for each event type)", len(examples))
	}
	for _, example := range examples {
		var event map[string]any
		if err := json.Unmarshal([]byte(example), &event); err != nil {
			t.Fatalf("failed to decode example %s: %v", example, err)
		}
		for name := range event {
			if !slices.Contains(allowedFields, name) {
				t.Errorf("example uses the undocumented attribute %q", name)
			}
		}
	}
}

func TestDocumentedRoutesMatchCode(t *testing.T) {
	want := "| Server | Kind | Method | Paths |\n|---|---|---|---|\n"
	for _, route := range payload.Routes {
		paths := strings.Join(route.Paths, "`, `")
		want += fmt.Sprintf("| %s | %s | %s | `%s` |\n", route.Server, route.Kind, route.Method, paths)
	}

	page, err := os.ReadFile(filteringPath)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(page), want+"\n") {
		t.Errorf("%s does not have this table:\n%s", filteringPath, want)
	}
}

// readContract returns the reference page up to omittedHeading.
func readContract(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile(contractPath)
	if err != nil {
		t.Fatal(err)
	}
	contract, _, ok := strings.Cut(string(page), "\n"+omittedHeading+"\n")
	if !ok {
		t.Fatalf("%s has no heading %q", contractPath, omittedHeading)
	}
	return contract
}

// contractRows returns the first cell, without backticks, of every Markdown table row that defines event types or
// attributes. Header and separator rows are skipped.
func contractRows(contract string) []string {
	var rows []string
	for line := range strings.Lines(contract) {
		cells := strings.Split(line, "|")
		if len(cells) <= 2 {
			continue
		}
		firstCell := strings.TrimSpace(cells[1])
		if strings.Contains(firstCell, "`") || firstCell == annotationsRow {
			rows = append(rows, strings.ReplaceAll(firstCell, "`", ""))
		}
	}
	return rows
}
