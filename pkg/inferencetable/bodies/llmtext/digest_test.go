/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llmtext

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

func TestDigest(t *testing.T) {
	text := func(text string) llm.Part { return llm.Part{Text: text} }
	call := func(arguments string) llm.Part {
		return llm.Part{Kind: llm.PartToolCall, ToolName: "f", Text: arguments}
	}
	type parts = []llm.Part

	for name, test := range map[string]struct {
		role   string
		a, b   parts
		isSame bool
	}{
		"white space":    {llm.RoleAssistant, parts{text("An eel.\n")}, parts{text(" An\u00a0eel.")}, true},
		"split text":     {llm.RoleUser, parts{text("An e"), text("el.")}, parts{text("An eel.")}, true},
		"think":          {llm.RoleAssistant, parts{text("<think>Hm</think>A")}, parts{text("A")}, true},
		"thinking":       {llm.RoleAssistant, parts{text("<thinking>Hm</thinking>A")}, parts{text("A")}, true},
		"no opening tag": {llm.RoleAssistant, parts{text("Hm</think>A")}, parts{text("A")}, true},
		"a user's tag":   {llm.RoleUser, parts{text("Explain </think>.")}, parts{text("Remove </think>.")}, false},
		"reasoning":      {llm.RoleAssistant, parts{{Kind: llm.PartReasoning, Text: "Hm"}, text("A")}, parts{text("A")}, true},
		"results": {
			llm.RoleTool, parts{{Kind: llm.PartToolResult, Text: "1"}}, parts{{Kind: llm.PartToolResult, Text: "2"}}, false,
		},
		"asterisk": {llm.RoleAssistant, parts{text("2*3")}, parts{text("23")}, false},

		"order of calls":  {llm.RoleAssistant, parts{call("1"), call("2")}, parts{call("2"), call("1")}, true},
		"call or text":    {llm.RoleAssistant, parts{call("a")}, parts{text("f(a)")}, false},
		"keys and spaces": {llm.RoleAssistant, parts{call(`{"a":"é","b":1}`)}, parts{call(`{"b": 1, "a": "\u00e9"}`)}, true},
		"spaces in value": {llm.RoleAssistant, parts{call(`"rm a b"`)}, parts{call(`"rm ab"`)}, false},
		"text after JSON": {llm.RoleAssistant, parts{call(`{} a`)}, parts{call(`{} b`)}, false},
		"call ID": {
			llm.RoleAssistant, parts{{Kind: llm.PartToolCall, ToolCallID: "1"}}, parts{{Kind: llm.PartToolCall}}, true,
		},
	} {
		a, b := llm.Message{Role: test.role, Parts: test.a}, llm.Message{Role: test.role, Parts: test.b}
		if got := Digest(a) == Digest(b); got != test.isSame {
			t.Errorf("%s: same is %t, want %t", name, got, test.isSame)
		}
	}
}

func TestNumbersInArgumentsAreExact(t *testing.T) {
	// Each row has the notations of one number.
	numbers := [][]string{
		{"0", "-0", "0.00", "0e5"},
		{"1", "1.0", "10e-1", "0.1E+1"},
		{"-1", "-1.00"},
		{"100", "1e2", "100.0"},
		{"0.015", "1.5e-2"},
		{"0.1"},
		{"0.10000000000000000001"},
		{"1234567890123456789", "1.234567890123456789e18"},
		{"1234567890123456788"},
		{"1e999", "10e998"},
		{"1e99999999999"},
		{"1e99999999998"},
	}
	rowByForm := map[string]int{}
	for row, notations := range numbers {
		for _, notation := range notations {
			form := NormalForm(llm.RoleAssistant, llm.Part{Kind: llm.PartToolCall, Text: `{"a":[` + notation + `]}`})
			if other, exists := rowByForm[form]; exists && other != row {
				t.Errorf("%s equals %s", notation, numbers[other][0])
			}
			rowByForm[form] = row
		}
	}
	if len(rowByForm) != len(numbers) {
		t.Errorf("got %d forms for %d numbers: %v", len(rowByForm), len(numbers), rowByForm)
	}
}
