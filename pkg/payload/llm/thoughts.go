/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llm

import (
	"encoding/json"
	"regexp"
	"strings"
)

// thoughtName matches the names of XML tags such as think, seed:think and chain_of_thought.
const thoughtName = `((?i:(?:\w+[:_])?(?:think|thinking|thoughts?|reasoning|scratchpad|monologue)(?:[:_]\w+)?))`

var (
	openingTag = regexp.MustCompile(`^<` + thoughtName + `(?: [^<>]*)?>`)
	closingTag = regexp.MustCompile(`</` + thoughtName + `>`)
	// otherTags are the non-XML tags that open and close reasoning in the chat templates of the listed models.
	otherTags = [][2]string{
		{"[THINK]", "[/THINK]"},                                           // Magistral
		{"◁think▷", "◁/think▷"},                                           // Kimi
		{"<|channel|>analysis<|message|>", "<|channel|>final<|message|>"}, // gpt-oss
		{"<|channel>thought", "<channel|>"},                               // Gemma 4
		{"<|START_THINKING|>", "<|END_THINKING|>"},                        // Command A
		{"<|begin_of_thought|>", "<|end_of_thought|>"},                    // OpenThinker
	}
	// framing matches the special tokens that the models of otherTags put around their reasoning and their answer.
	framing = regexp.MustCompile(`<\|(?:start\|>assistant|(?:end|return|\w+_RESPONSE|\w+_of_solution)\|>)`)

	// These patterns detect a tag that is only mentioned in a sentence, a list or a table. Such a tag follows a word, an
	// opening bracket, a quotation mark or markup.
	sentenceBefore = regexp.MustCompile(`(?:[\pL,:|-] |[/\p{Han}\p{Ps}\p{Pi}]|(?:^| )\*+|<\w+>) *$`)
	sentenceAfter  = regexp.MustCompile(`^ \p{Ll}`)

	// gap matches the space before an answer, but not the indentation of its first line.
	gap = regexp.MustCompile(`^(?:\s*\n| *)`)
)

// SeparateThoughts returns the parts of an assistant's message, with the thoughts that begin a text as a part of their
// own. A server without a reasoning parser leaves them in the text, between tags.
func SeparateThoughts(parts []Part) []Part {
	separated := make([]Part, 0, len(parts))
	for _, part := range parts {
		var thoughts string
		if part.Kind == PartText && part.Inexact == Exact {
			thoughts, part.Text = SplitThoughts(part.Text)
		}
		if thoughts != "" {
			separated = append(separated, Part{Kind: PartReasoning, Text: thoughts})
		}
		if thoughts == "" || part.Text != "" {
			separated = append(separated, part)
		}
	}
	return separated
}

// SplitThoughts splits a text into its leading reasoning, such as <think>...</think>, and the answer. The closing tag
// may be missing if the output was cut off, and the opening tag if the chat template put it into the prompt.
func SplitThoughts(text string) (thoughts, answer string) {
	var blocks []string
	answer = text
	for {
		rest, closing := cutOpeningTag(answer)
		block, rest, isClosed := strings.Cut(rest, closing)
		if closing == "" || (!isClosed && sentenceAfter.MatchString(block)) {
			break
		}
		blocks, answer = append(blocks, strings.TrimSpace(block)), rest
	}
	if blocks == nil {
		block, rest, isFound := cutAtClosingTag(text)
		if !isFound {
			return "", text
		}
		blocks, answer = []string{block}, rest
	}

	thoughts = strings.Join(blocks, "\n")
	if hasTokens := strings.HasPrefix(strings.TrimSpace(text), "<|"); hasTokens {
		thoughts, answer = framing.ReplaceAllString(thoughts, ""), framing.ReplaceAllString(answer, "")
	}
	return strings.TrimSpace(thoughts), answer[len(gap.FindString(answer)):]
}

// cutOpeningTag removes a leading reasoning tag, and returns the matching closing tag, or "" if no tag leads.
func cutOpeningTag(text string) (rest, closing string) {
	text = strings.TrimPrefix(strings.TrimLeft(text, " \t\r\n"), "<|start|>assistant")
	if match := openingTag.FindStringSubmatch(text); match != nil {
		return text[len(match[0]):], "</" + match[1] + ">"
	}
	for _, tags := range otherTags {
		if rest, isFound := strings.CutPrefix(text, tags[0]); isFound {
			return rest, tags[1]
		}
	}
	return "", ""
}

// cutAtClosingTag splits a text at the first closing tag, skipping tags that are only mentioned (see isMention).
func cutAtClosingTag(text string) (before, after string, isFound bool) {
	// Reasoning can quote a tag many times. Checking each occurrence scans the text, so the number is bounded.
	const maxTags = 16

	cut := func(start int, opening, closing string) bool {
		before, after = text[:start], text[start+len(closing):]
		isFirst := !strings.Contains(before, opening) && !strings.Contains(before, closing)
		return isFirst && !isMention(before, after) && !json.Valid([]byte(text))
	}
	for _, match := range closingTag.FindAllStringSubmatchIndex(text, maxTags) {
		if cut(match[0], "<"+text[match[2]:match[3]], text[match[0]:match[1]]) {
			return before, after, true
		}
	}
	for _, tags := range otherTags {
		if start := strings.Index(text, tags[1]); start >= 0 && cut(start, tags[0], tags[1]) {
			return before, after, true
		}
	}
	return "", "", false
}

// isMention reports whether the tag between before and after is in code, in quotes or part of a sentence.
func isMention(before, after string) bool {
	const contextBytes = 32

	line := before[strings.LastIndexByte(before, '\n')+1:]
	isCode := strings.Count(before, "```")%2 == 1 || strings.Count(strings.ReplaceAll(line, "```", ""), "`")%2 == 1
	isBetween := func(quote string) bool { return strings.HasSuffix(line, quote) && strings.HasPrefix(after, quote) }
	isQuoted := isBetween(`"`) || isBetween("'")
	isWord := sentenceBefore.MatchString(line[max(len(line)-contextBytes, 0):]) && !strings.HasPrefix(after, "\n\n")
	return isCode || isQuoted || isWord
}
