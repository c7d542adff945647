/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llm

import "testing"

func TestSplitInserted(t *testing.T) {
	const reminder = "<system-reminder>No tasks.</system-reminder>"
	const agentsFile = "# AGENTS.md instructions for /src\n\n<INSTRUCTIONS>\nBe brief.\n</INSTRUCTIONS>"
	const environment = "<environment_context>\n<cwd>/src</cwd>\n</environment_context>"

	for name, test := range map[string]struct{ text, wantOwn, wantInserted string }{
		"plain":          {text: " Why?\n", wantOwn: " Why?\n"},
		"before":         {reminder + "\n" + reminder + "Why?", "Why?", reminder + "\n" + reminder},
		"after":          {"Why?\n" + reminder + "\n" + environment + "\n", "Why?", reminder + "\n" + environment},
		"nothing else":   {agentsFile + environment, "", agentsFile + "\n" + environment},
		"observation":    {"Observation:\n42", "", "Observation:\n42"},
		"quoted":         {text: "Explain " + reminder, wantOwn: "Explain " + reminder},
		"never closed":   {text: "<system-reminder> means what?", wantOwn: "<system-reminder> means what?"},
		"the user's XML": {text: "<document>A</document>\nWhy?", wantOwn: "<document>A</document>\nWhy?"},
	} {
		t.Run(name, func(t *testing.T) {
			own, inserted := SplitInserted(test.text)
			if own != test.wantOwn || inserted != test.wantInserted {
				t.Errorf("got %q and %q, want %q and %q", own, inserted, test.wantOwn, test.wantInserted)
			}
		})
	}
}
