/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llm

import "testing"

func TestDigest(t *testing.T) {
	text := func(text string) Part { return Part{Text: text} }
	call := func(arguments string) Part { return Part{Kind: PartToolCall, ToolName: "f", Text: arguments} }
	type parts = []Part

	for name, test := range map[string]struct {
		role   string
		a, b   parts
		isSame bool
	}{
		"white space":    {RoleAssistant, parts{text("An eel.\n")}, parts{text(" An\u00a0eel.")}, true},
		"split text":     {RoleUser, parts{text("An e"), text("el.")}, parts{text("An eel.")}, true},
		"think":          {RoleAssistant, parts{text("<think>Hm</think>A")}, parts{text("A")}, true},
		"thinking":       {RoleAssistant, parts{text("<thinking>Hm</thinking>A")}, parts{text("A")}, true},
		"no opening tag": {RoleAssistant, parts{text("Hm</think>A")}, parts{text("A")}, true},
		"a user's tag":   {RoleUser, parts{text("Explain </think>.")}, parts{text("Remove </think>.")}, false},
		"reasoning":      {RoleAssistant, parts{{Kind: PartReasoning, Text: "Hm"}, text("A")}, parts{text("A")}, true},
		"results": {
			RoleTool, parts{{Kind: PartToolResult, Text: "1"}}, parts{{Kind: PartToolResult, Text: "2"}}, false,
		},
		"asterisk": {RoleAssistant, parts{text("2*3")}, parts{text("23")}, false},

		"order of calls":  {RoleAssistant, parts{call("1"), call("2")}, parts{call("2"), call("1")}, true},
		"call or text":    {RoleAssistant, parts{call("a")}, parts{text("f(a)")}, false},
		"keys and spaces": {RoleAssistant, parts{call(`{"a":"é","b":1}`)}, parts{call(`{"b": 1, "a": "\u00e9"}`)}, true},
		"spaces in value": {RoleAssistant, parts{call(`"rm a b"`)}, parts{call(`"rm ab"`)}, false},
		"text after JSON": {RoleAssistant, parts{call(`{} a`)}, parts{call(`{} b`)}, false},
		"call ID": {
			RoleAssistant, parts{{Kind: PartToolCall, ToolCallID: "1"}}, parts{{Kind: PartToolCall}}, true,
		},
	} {
		a, b := Message{Role: test.role, Parts: test.a}, Message{Role: test.role, Parts: test.b}
		if got := a.Digest() == b.Digest(); got != test.isSame {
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
			form := NormalForm(RoleAssistant, Part{Kind: PartToolCall, Text: `{"a":[` + notation + `]}`})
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
