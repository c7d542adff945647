/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llm

import (
	"slices"
	"strings"
)

// insertion is a block of text that a client sends with the role user, although no user wrote it.
type insertion struct {
	// An empty end means that the block takes the rest of the text.
	start, end string
}

func element(name string) insertion {
	return insertion{start: "<" + name + ">", end: "</" + name + ">"}
}

// insertions lists only the markers of known clients, because users write XML in their prompts too.
var insertions = []insertion{
	// Claude Code
	element("system-reminder"), element("local-command-caveat"), element("local-command-stdout"),
	element("ide_opened_file"), element("ide_selection"), element("task-notification"),
	// Codex
	element("environment_context"), element("user_instructions"), element("turn_aborted"),
	element("subagent_notification"), element("recommended_plugins"),
	{start: "# AGENTS.md instructions", end: "</INSTRUCTIONS>"},
	// Cline and its forks
	element("environment_details"),
	// Clients that describe tools in the prompt, and send their results as text
	element("tool_response"), element("tool_result"), element("function_results"),
	{start: "Observation:\n"},
}

// SplitInserted separates the words of a user from the blocks that a known client has put before and after them, such
// as reminders, its environment, and the results of tools. A text without such blocks is returned unchanged. Anyone can
// type these markers, so the result is for display only.
func SplitInserted(text string) (own, inserted string) {
	var leading, trailing []string
	rest := strings.TrimSpace(text)
	for length := leadingInsertion(rest); length > 0; length = leadingInsertion(rest) {
		leading = append(leading, rest[:length])
		rest = strings.TrimSpace(rest[length:])
	}
	for length := trailingInsertion(rest); length > 0; length = trailingInsertion(rest) {
		trailing = append(trailing, rest[len(rest)-length:])
		rest = strings.TrimSpace(rest[:len(rest)-length])
	}
	if len(leading) == 0 && len(trailing) == 0 {
		return text, ""
	}
	slices.Reverse(trailing)
	return rest, strings.Join(append(leading, trailing...), "\n")
}

// leadingInsertion returns the length of the block with which a text begins, or 0.
func leadingInsertion(text string) int {
	for _, block := range insertions {
		if !strings.HasPrefix(text, block.start) {
			continue
		}
		if block.end == "" {
			return len(text)
		}
		if i := strings.Index(text, block.end); i >= 0 {
			return i + len(block.end)
		}
	}
	return 0
}

// trailingInsertion returns the length of the block with which a text ends, or 0. The block must begin a line, unlike
// one that a user quotes in a sentence.
func trailingInsertion(text string) int {
	for _, block := range insertions {
		if block.end == "" || !strings.HasSuffix(text, block.end) {
			continue
		}
		if i := strings.LastIndex(text, block.start); i > 0 && text[i-1] == '\n' {
			return len(text) - i
		}
	}
	return 0
}

// OwnWords returns [Message.Text] without what a client inserted. See [SplitInserted].
func (m Message) OwnWords() string {
	var lines []string
	for _, part := range m.Parts {
		if own, _ := SplitInserted(part.String()); own != "" {
			lines = append(lines, own)
		}
	}
	return strings.Join(lines, "\n")
}
