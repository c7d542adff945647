/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llmtext

import (
	"regexp"
	"strings"
	"unicode"

	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// paddedCounter matches a word such as 00000001 or call00002.
var paddedCounter = regexp.MustCompile(`^[a-zA-Z]*0{3,}[0-9a-f]{0,4}$`)

// HasRandomID reports whether the ID of a tool call or result looks random, like "call_x7Kq2mPa". Only such an ID names
// one call of a model. A counter, like "call_0" or "call_00000001", recurs in other chats, and may not be the model's at
// all: Agno 3.3 numbers the calls of each request again.
func HasRandomID(p llm.Part) bool {
	const minRandomLength = 8
	id := strings.Replace(p.ToolCallID, "."+p.ToolName+":", " ", 1)
	isSeparator := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	for word := range strings.FieldsFuncSeq(id, isSeparator) {
		if len(word) >= minRandomLength && strings.ContainsAny(word, "0123456789") && !paddedCounter.MatchString(word) {
			return true
		}
	}
	return false
}

// Fit scores how well a result matches a call, from 0 for not at all to 3. The IDs decide if both have one, and
// otherwise the tool's name, if the result has it. A result belongs to the first unanswered call with the highest score,
// so calls with equal IDs are paired by name, and then by order.
func Fit(p llm.Part, call llm.Part) int {
	hasIDs, hasSameName := p.ToolCallID != "" && call.ToolCallID != "", p.ToolName == call.ToolName
	switch {
	case hasIDs && p.ToolCallID != call.ToolCallID:
		return 0
	case hasIDs && hasSameName:
		return 3
	case hasIDs:
		return 2
	case hasSameName, p.ToolName == "":
		return 1
	}
	return 0
}
