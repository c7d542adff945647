/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llmtext

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// insertion is a block of text that a client sends with the role user, although no user wrote it.
type insertion struct {
	// client and version name the client release that was observed to send this block.
	client, version string
	kind            insertionKind
	// start and end delimit the block. start must begin a line, and an empty end means the end of the message.
	start, end string
}

type insertionKind int

const (
	// leading blocks come before the text that the user wrote.
	leading insertionKind = iota
	// anywhere blocks come before or after the user's text.
	anywhere
	// toolResult blocks contain a tool's result, and come before the user's text.
	toolResult
)

// insertions lists the known blocks. The first matching entry is used. There is no rule for tags in general, because
// applications such as DSPy put the question itself in a tag.
var insertions = [...]insertion{
	{"ADK", "2.17.1", leading, "For context: below is a transcript of what another agent did", ""},
	{"ADK", "1.40.0", leading, "For context:\n[", ""},
	{"Claude Code", "2.1.358", anywhere, "<system-reminder>", "</system-reminder>"},
	{"Claude Code", "2.1.358", leading, "<task-notification>", "</task-notification>"},
	{"Cline CLI", "2.18.0", anywhere, "<environment_details>", "</environment_details>"},
	{"Codex", "0.177.3", leading, "# AGENTS.md instructions", "</INSTRUCTIONS>"},
	{"Codex", "0.177.3", anywhere, "<environment_context>", "</environment_context>"},
	{"Codex", "0.177.3", leading, "<recommended_plugins>", "</recommended_plugins>"},
	{"Codex", "0.177.3", leading, "<skill>\n<name>", "</skill>"},
	{"Codex", "0.177.3", leading, "<turn_aborted>", "</turn_aborted>"},
	{"Codex", "0.177.3", leading, "<subagent_notification>", "</subagent_notification>"},
	{"Codex", "0.177.3", leading, "You are performing a CONTEXT CHECKPOINT COMPACTION", ""},
	{"Codex", "0.177.3", leading, "Another language model started to solve this problem", ""},
	{"CrewAI", "1.15.44", leading, "Current Task: ", ": "},
	{"CrewAI", "1.15.44", anywhere, "This is the expected criteria for your final answer:", ""},
	{"CrewAI", "1.15.44", leading, "Analyze the tool result. If requirements are met", ""},
	{"Gemini CLI", "0.72.0", leading, "<session_context>", "</session_context>"},
	{"Gemini CLI", "0.72.0", leading, "<loaded_context>", "</loaded_context>"},
	{"Gemini CLI", "0.72.0", anywhere, "--- Content from referenced files ---", ""},
	{"opencode", "1.19.5", anywhere, "Called the Read tool with the following input:", "\n</content>"},
	{"opencode", "1.19.5", anywhere, "Called the Read tool with the following input:", "\n"},
	{"opencode", "1.19.5", leading, "Generate a title for this conversation:", ":"},
	{"Pydantic AI", "2.85.0", leading, "Your previous response failed the application's validation", ""},
	{"Pydantic AI", "2.85.0", anywhere, "<system>", "</system>"},
	{"Pydantic AI", "2.85.0", leading, "<pyai:tool_result", "</pyai:tool_result>"},
	{"smolagents", "1.26.0", leading, "New task:\n", "\n"},
	{"smolagents", "1.26.0", leading, "Now proceed and carry out this plan.", ""},
	{"smolagents", "1.26.0", leading, "Calling tools:\n[", ""},
	{"smolagents", "1.26.0", leading, "</code>\nCalling tools:\n[", ""},
	{"smolagents", "1.26.0", toolResult, "Observation:", "\nNew task:\n"},
	{"smolagents", "1.26.0", toolResult, "Observation:", ""},
	{"smolagents", "1.26.0", toolResult, "Call id: ", "try a completely different approach."},
	{"smolagents", "1.26.0", toolResult, "Error:\n", "try a completely different approach."},
	// These tags wrap tool results in many prompts, and are not specific to one client.
	{kind: toolResult, start: "<tool_response>", end: "</tool_response>"},
	{kind: toolResult, start: "<tool_result>", end: "</tool_result>"},
	{kind: toolResult, start: "<function_results>", end: "</function_results>"},
}

// quotedResult matches the text that Google's Agent Development Kit (ADK 2.17.1) puts before a tool result when it
// quotes another AI agent. The capture group is the name of the tool.
var quotedResult = regexp.MustCompile("^\\[.+\\] `(.+)` tool returned result:\n<<<BEGIN_QUOTED_AGENT_CONTENT>>>")

// SplitInserted divides the parts of a user's message into the user's own words, the results of tools, and context:
// what a known client inserts. A message without insertions is returned unchanged, with one part per line. Anyone can
// type these markers, so an erasure must not rely on the result.
func SplitInserted(parts ...string) (own, results, context string) {
	text := strings.Join(parts, "\n")
	var finder blockFinder
	var ownText, resultText, contextText strings.Builder
	ownText.Grow(len(text))
	for rest := strings.TrimSpace(text); rest != ""; {
		block, length := finder.find(rest, ownText.Len() > 0)
		switch {
		case length == 0:
			length = cmp.Or(strings.IndexByte(rest, '\n')+1, len(rest))
			ownText.WriteString(rest[:length])
			rest = rest[length:]
			continue
		case block.kind == toolResult:
			resultText.WriteString(rest[:length] + "\n")
		default:
			contextText.WriteString(rest[:length] + "\n")
		}
		rest = strings.TrimSpace(rest[length:])
	}
	if resultText.Len() == 0 && contextText.Len() == 0 {
		return text, "", ""
	}
	own = strings.TrimSpace(ownText.String())
	return own, strings.TrimSpace(resultText.String()), strings.TrimSpace(contextText.String())
}

// blockFinder finds the insertions in one text, from its beginning to its end.
type blockFinder struct {
	// lacksEnd marks the insertions whose end marker is absent from the text, to avoid searching again on each line.
	lacksEnd [len(insertions)]bool
}

// find returns the client-inserted block at the start of rest and its length in bytes, or length 0 if there is none.
func (f *blockFinder) find(rest string, followsWords bool) (_ insertion, length int) {
	for i := range insertions {
		block := &insertions[i]
		isMisplaced := followsWords && block.kind != anywhere
		if isMisplaced || f.lacksEnd[i] || !strings.HasPrefix(rest, block.start) {
			continue
		}
		if block.end == "" {
			return *block, len(rest)
		}
		if _, after, isClosed := strings.Cut(rest, block.end); isClosed {
			return *block, len(rest) - len(after)
		}
		f.lacksEnd[i] = true
	}
	return insertion{}, 0
}

// CutResult splits a user message's text into the tool result at its start, if there is one, and the rest.
func CutResult(text string) (result llm.Part, rest string, isFound bool) {
	result.Kind = llm.PartToolResult
	if match := quotedResult.FindStringSubmatch(text); match != nil {
		result.ToolName = match[1]
		result.Text, rest, _ = strings.Cut(text[len(match[0]):], "<<<END_QUOTED_AGENT_CONTENT>>>")
	} else if block, length := new(blockFinder).find(text, false); block.kind == toolResult {
		result.Text = strings.TrimSuffix(strings.TrimPrefix(text[:length], "Observation:"), "New task:\n")
		rest = text[length:]
	} else {
		return llm.Part{}, text, false
	}
	result.Text = strings.TrimSpace(result.Text)
	return result, rest, true
}

// OwnWords returns [Text] without what a client inserted. See [SplitInserted] and [llm.Message.IsToolMedia].
func OwnWords(m llm.Message) string {
	if m.IsToolMedia {
		return ""
	}
	own, _, _ := SplitInserted(Text(m))
	return own
}
