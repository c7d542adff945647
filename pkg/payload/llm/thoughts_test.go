/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llm

import (
	"slices"
	"testing"
)

func TestThoughtsAreSeparated(t *testing.T) {
	thoughts, answer := Part{Kind: PartReasoning, Text: "Hm."}, Part{Text: "A"}
	for text, want := range map[string][]Part{
		"<think>\nHm.\n</think>\n\nA":               {thoughts, answer},
		"\n<Thinking>Hm.</Thinking> A":              {thoughts, answer},
		`<reasoning effort="low">Hm.</reasoning>A`:  {thoughts, answer},
		"<seed:think>Hm.</seed:think>A":             {thoughts, answer},
		"<chain_of_thought>Hm.</chain_of_thought>A": {thoughts, answer},
		"<think></think><thought>Hm.</thought>A":    {thoughts, answer},
		"<scratchpad>Hm.</scratchpad>A":             {thoughts, answer},
		"<think>Hm.</think>\n\n  A":                 {thoughts, {Text: "  A"}},
		"So **A**</think>**A**":                     {{Kind: PartReasoning, Text: "So **A**"}, {Text: "**A**"}},
		"Use <thought></thought>.\n</think>\n\nA":   {{Kind: PartReasoning, Text: "Use <thought></thought>."}, answer},
		"[THINK]Hm.[/THINK]A":                       {thoughts, answer},
		"◁think▷Hm.◁/think▷A":                       {thoughts, answer},
		"<|channel>thought\nHm.<channel|>A":         {thoughts, answer},
		"Hm.\n</think>\n\nA":                        {thoughts, answer},
		"Hm. </seed:think> A":                       {thoughts, answer},
		"Hm.[/THINK]A":                              {thoughts, answer},
		"<think>\n\n</think>\n\nA":                  {answer},
		"</think>A":                                 {answer},
		"<think>Hm.</think>\n":                      {thoughts},
		"<think>Hm.":                                {thoughts},
		"<think>Hm.</think>Use `</think>`.":         {thoughts, {Text: "Use `</think>`."}},
		"Run ```a```</think>```a```":                {{Kind: PartReasoning, Text: "Run ```a```"}, {Text: "```a```"}},
		"<|channel|>final<|message|>A<|return|>":    {answer},
		"<|START_THINKING|>Hm.<|END_THINKING|><|START_RESPONSE|>A<|END_RESPONSE|>":               {thoughts, answer},
		"<|channel|>analysis<|message|>Hm.<|end|><|start|>assistant<|channel|>final<|message|>A": {thoughts, answer},
	} {
		if got := SeparateThoughts([]Part{{Text: text}}); !slices.Equal(got, want) {
			t.Errorf("%q: got %+v, want %+v", text, got, want)
		}
	}
}

func TestMentionedTagsAreNoThoughts(t *testing.T) {
	for _, text := range []string{
		" An answer.\n",
		"Split at `x</think>`.",
		"```\nHm.\n</think>\n```",
		`text.split("</think>")`,
		"The tag </think> ends them.",
		"It ends with a tag (</think>).",
		"It writes <think>Hm.</think> first.",
		"Paris.\n<reasoning>\nIt is the capital.\n</reasoning>",
		"Mistral has [THINK]Hm.[/THINK].",
		"<think> is a tag.",
		"Split at `</think>`, as in:\nHm.\n</think>\nA",
		"It is **</think>**.",
		"It is “</think>”.",
		"It is <code></think></code>.",
		"Tags:\n- </think> ends them.",
		"| end | </think> |",
		"模型用</think>结束思考。",
		"<thinkpad>X1</thinkpad>",
		`{"sample":"Hm.</think>A"}`,
	} {
		want := []Part{{Text: text}}
		if got := SeparateThoughts(want); !slices.Equal(got, want) {
			t.Errorf("%q: got %+v", text, got)
		}
	}
}
