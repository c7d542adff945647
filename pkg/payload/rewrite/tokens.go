/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/tokens"
)

// hasTokens reports whether a field contains tokens or log probabilities. Counts and request settings, such as
// "logprobs": 5, do not qualify.
func (w *walker) hasTokens(object gjson.Result, o outline, parent, name string, value gjson.Result) bool {
	isLLM := w.source.Decoder.Family() == payload.FamilyLLM
	var isTokens bool
	switch {
	case value.Type == gjson.Number && name == "id":
		isTokens = parent == "token" || isTokenObject(object) // TGI streams its text in these. The last may be cut off.
	case value.Type == gjson.Number:
		isMean := strings.HasPrefix(name, "avg") // One number for a whole answer spells nothing.
		isTokens = strings.ContainsAny(value.Raw, ".-") && tokens.IsLogProbability(name) && !isMean
	case value.Type != gjson.JSON, len(value.Raw) == len("[]"):
	case name == "__verbose", name == "input_messages", name == "output_messages":
		isTokens = isLLM // llama.cpp and vLLM show in these what the model has read and written.
	case tokens.IsPrompt(name, isLLM):
		isTokens = tokens.StartsWithInteger(value)
	case name == "input" && o.hasModel: // This asks for embeddings at an unknown path, or through KServe's logger.
		isTokens = tokens.StartsWithInteger(value) && !strings.ContainsAny(value.Raw, `.-"`)
	default:
		isTokenList := value.IsArray() && (tokens.IsField(name) || tokens.IsIDList(name, value))
		isTokens = isTokenList || tokens.IsLogProbability(name)
	}
	return isTokens && !w.isStructure(value)
}

// isTokenObject recognises a token of TGI and of Text Embeddings Inference, such as {"id":5,"text":"Hi","stop":2}.
func isTokenObject(value gjson.Result) bool {
	const maxTokenObjectBytes = 256

	if !value.IsObject() || len(value.Raw) > maxTokenObjectBytes || value.Get("id").Type != gjson.Number {
		return false
	}
	hasTokenField := value.Get("logprob").Exists() || value.Get("special").Exists() || value.Get("stop").Exists()
	return hasTokenField && value.Get("text").Exists()
}

// mayHaveTokens approximates hasTokens by a substring search, for JSON that cannot be parsed.
func mayHaveTokens(raw string) bool {
	return tokens.IsLogProbability(raw) || strings.Contains(raw, `_ids"`) || strings.Contains(raw, `"tokens"`)
}
