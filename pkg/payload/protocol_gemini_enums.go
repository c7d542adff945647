/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"strings"

	"github.com/tidwall/gjson"
)

// geminiEnum lists the names of an enum's values from 1 on. Google's clients ask for numbers (enum-encoding=int), which
// the Gemini API and Vertex AI assign differently.
type geminiEnum struct {
	geminiAPI, vertexAI []string
}

// These are Candidate.FinishReason and the reasons of PromptFeedback in google.ai.generativelanguage.v1beta and
// google.cloud.aiplatform.v1.
var (
	geminiFinishReasons = geminiEnum{
		geminiAPI: []string{
			"STOP", "MAX_TOKENS", "SAFETY", "RECITATION", "OTHER", "LANGUAGE", "BLOCKLIST", "PROHIBITED_CONTENT", "SPII",
			"MALFORMED_FUNCTION_CALL", "IMAGE_SAFETY", "UNEXPECTED_TOOL_CALL", "TOO_MANY_TOOL_CALLS",
			"IMAGE_PROHIBITED_CONTENT", "IMAGE_OTHER", "NO_IMAGE", "IMAGE_RECITATION",
		},
		vertexAI: []string{
			"STOP", "MAX_TOKENS", "SAFETY", "RECITATION", "OTHER", "BLOCKLIST", "PROHIBITED_CONTENT", "SPII",
			"MALFORMED_FUNCTION_CALL", "MODEL_ARMOR",
		},
	}
	geminiBlockReasons = geminiEnum{
		geminiAPI: []string{"SAFETY", "OTHER", "BLOCKLIST", "PROHIBITED_CONTENT", "IMAGE_SAFETY"},
		vertexAI:  []string{"SAFETY", "OTHER", "BLOCKLIST", "PROHIBITED_CONTENT", "MODEL_ARMOR", "JAILBREAK"},
	}
)

// GeminiFinishReason returns the name of the finish reason of a candidate, or "".
func GeminiFinishReason(candidate gjson.Result, isVertexAI bool) string {
	return geminiFinishReasons.name(candidate.Get("finishReason"), isVertexAI)
}

// name returns the name of a value that is a name or a number. It is "" for 0, which means that there is no value.
func (e geminiEnum) name(value gjson.Result, isVertexAI bool) string {
	names := e.geminiAPI
	if isVertexAI {
		names = e.vertexAI
	}
	switch {
	case value.Type != gjson.Number || value.Num < 1:
		return value.Str
	case value.Num > float64(len(names)):
		return "OTHER"
	default:
		return names[value.Int()-1]
	}
}

// isVertexAIPath reports whether a path names a model as Vertex AI does: by its publisher, or by its endpoint.
func isVertexAIPath(path string) bool {
	return strings.Contains(path, "/publishers/") || strings.Contains(path, "/endpoints/")
}
