/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cloudevent_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
)

func TestReferenceAgreesWithTheTable(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/events.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Attributes\n")
	section, _, _ = strings.Cut(section, "\n### Content modes\n")

	const both = "request response failure"
	expand := strings.NewReplacer("All but `usage`", both+" report", "All", both+" report", "With data", both+" report",
		"Both", both, "Either or both", both, "Without the whole body", both)
	kinds := regexp.MustCompile("request|response|failure|report|usage")
	_, notOnUsage, _ := strings.Cut(string(page), "event never has ")
	notOnUsage, _, _ = strings.Cut(notOnUsage, ".")
	// Other sections describe the type, and KServe's format.
	documented := []string{
		cloudevent.Type, cloudevent.RecordedTime, cloudevent.KServeMetadata, cloudevent.KServeAnnotations,
	}
	for _, row := range regexp.MustCompile("(?m)^[|] `(.+?)` [|] (.+?) [|]").FindAllStringSubmatch(section, -1) {
		got := kinds.FindAllString(expand.Replace(row[2]), -1)
		for name := range strings.SplitSeq(row[1], "`, `") {
			documented = append(documented, name)
			got := got
			if !slices.Contains(got, cloudevent.KindUsage) && !strings.Contains(notOnUsage, "`"+name+"`") {
				got = append(slices.Clone(got), cloudevent.KindUsage)
			}
			// An owner's metadata is on both events, wherever the sidecar would set it.
			want, _ := cloudevent.Lookup(name)
			if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want.Kinds))) && !want.IsMetadata {
				t.Errorf("%s: the page has it on %v, and the table on %v", name, got, want.Kinds)
			}
		}
	}
	for name := range cloudevent.Attributes() {
		if !slices.Contains(documented, name) {
			t.Errorf("%s: the page has no row for it", name)
		}
	}
}

// An attribute without properties is not reserved, so an owner could overwrite it.
func TestEveryExtensionHasProperties(t *testing.T) {
	source, err := os.ReadFile("cloudevent.go")
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile(`(?s)// The extensions .*?\n\)`).FindAllString(string(source), -1)
	constants := regexp.MustCompile(` = "(\w+)"`).FindAllStringSubmatch(strings.Join(blocks, ""), -1)
	if len(constants) < 50 {
		t.Fatalf("got %d constants", len(constants))
	}
	for _, constant := range constants {
		if _, isDefined := cloudevent.Lookup(constant[1]); !isDefined {
			t.Errorf("%s: properties.go has no entry for it", constant[1])
		}
	}
}
