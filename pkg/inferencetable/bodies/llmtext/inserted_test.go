/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llmtext

import (
	"strings"
	"testing"
)

func TestSplitInserted(t *testing.T) {
	const (
		reminder   = "<system-reminder>No tasks.</system-reminder>"
		agentsFile = "# AGENTS.md instructions for /src\n\n<INSTRUCTIONS>\nBe brief.\n</INSTRUCTIONS>"
		file       = "<path>a.txt</path>\n<content lines=\"1\">\n1 < 2\n</content>"
		question   = "<question>Why?</question>"
		read       = "Called the Read tool with the following input: {}"
		criteria   = "This is the expected criteria for your final answer: Short."
		references = "--- Content from referenced files ---"
	)

	// A text has its parts between bars.
	for name, test := range map[string]struct{ text, own, results, context string }{
		"before":                   {text: reminder + reminder + "Why?", own: "Why?", context: reminder + "\n" + reminder},
		"after":                    {text: "Why?\n" + reminder + "\n", own: "Why?", context: reminder},
		"between":                  {text: "Why?|" + reminder + "|How?", own: "Why?\nHow?", context: reminder},
		"nothing else":             {text: agentsFile + "|" + reminder, context: agentsFile + "\n" + reminder},
		"attached file":            {text: read + "|" + file + "|Why?", own: "Why?", context: read + "\n" + file},
		"attached image":           {text: read + "|Why?", own: "Why?", context: read},
		"over several parts":       {text: "Why?|\n" + references + "|A", own: "Why?", context: references + "\nA"},
		"listed and unlisted tags": {text: reminder + "\n" + file + "\nWhy?", own: file + "\nWhy?", context: reminder},
		"context after a tag":      {text: question + "\n" + reminder, own: question, context: reminder},
		"template": {
			text: "\nCurrent Task: Why?\n\n" + criteria, own: "Why?", context: "Current Task: \n" + criteria,
		},
		"observation":        {text: "Observation: 42", results: "Observation: 42"},
		"task after results": {text: "Observation:\n4\nNew task:\nWhy?", own: "Why?", results: "Observation:\n4\nNew task:"},
	} {
		own, results, context := SplitInserted(strings.Split(test.text, "|")...)
		if own != test.own || results != test.results || context != test.context {
			t.Errorf("%s: got %q, %q and %q, want %+v", name, own, results, context, test)
		}
	}
}

func TestWordsThatResembleInsertedText(t *testing.T) {
	for _, parts := range [][]string{
		{" Why?\n"},
		{"<question>Why?</question>"},
		{"<ticket>\nA refund\n</ticket>\n\nReply with one label."},
		{"<job>Find the kettle</job>", "A picture of the page:"},
		{"Classify:\n<review>Good</review>"},
		{"<b>Why</b> is it blue?\nBe brief."},
		{"<question>Why?</question>\n<style>Brief</style>"},
		{"<b>Why</b> is it <b>blue</b>", "Be brief."},
		{"<b>Why is it blue <br>", "Be brief."},
		{"Explain <system-reminder>A</system-reminder>"},
		{"<system-reminder> means what?"},
		{"New task: buy milk\nand eggs"},
		{"For context: I am a nurse."},
		{"The patient coughs.\nObservation:\nFever"},
		{"Error:\nno such file"},
	} {
		if own, results, context := SplitInserted(parts...); own != strings.Join(parts, "\n") || results+context != "" {
			t.Errorf("%q: got %q, %q and %q", parts, own, results, context)
		}
	}
}
