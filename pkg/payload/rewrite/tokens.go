/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rewrite

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/internal/jsonview"
)

// tokenFieldEndings are the suffixes of the field names that hold tokens, in lower case and without underscores. They
// cover vLLM, SGLang, TGI, llama.cpp, Ollama, Triton and the hosted APIs.
var tokenFieldEndings = []string{
	"tokens", "tokenids", "tokenstrs", "tokenstrings", "inputids", "outputids", "completionprobabilities",
}

// tokenSettings are request settings that list tokens, but do not encode the prompt or the answer.
var tokenSettings = []string{"stop_token_ids", "allowed_token_ids", "preserved_tokens"}

// isTokenField reports whether a list or a tensor with this name has tokens or log probabilities.
func isTokenField(name string) bool {
	plain := plainName(name)
	hasEnding := slices.ContainsFunc(tokenFieldEndings, func(end string) bool { return strings.HasSuffix(plain, end) })
	return (hasEnding || strings.Contains(plain, "logprob")) && !isTokenSetting(name)
}

// isTokenIDList reports whether a field is a list of integers whose name mentions tokens, such as Dynamo's token_data.
func isTokenIDList(name string, value gjson.Result) bool {
	return startsWithInteger(value) && strings.Contains(plainName(name), "token") && !isTokenSetting(name)
}

func plainName(name string) string {
	return strings.ReplaceAll(strings.ToLower(name), "_", "")
}

func isTokenSetting(name string) bool {
	plain := plainName(name)
	// Triton passes settings such as max_tokens as tensors, which must not be mistaken for tokens.
	isCount := strings.Contains(plain, "max") || strings.HasPrefix(plain, "min") || strings.HasPrefix(plain, "num")
	return isCount || strings.HasPrefix(plain, "return") || slices.Contains(tokenSettings, name)
}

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
		isTokens = strings.ContainsAny(value.Raw, ".-") && isLogProbability(name) && !isMean
	case value.Type != gjson.JSON, len(value.Raw) == len("[]"):
	case name == "__verbose", name == "input_messages", name == "output_messages":
		isTokens = isLLM // llama.cpp and vLLM show in these what the model has read and written.
	case name == "prompt", isLLM && (name == "input" || name == "context"):
		isTokens = startsWithInteger(value)
	case name == "input" && o.hasModel: // This asks for embeddings at an unknown path, or through KServe's logger.
		isTokens = startsWithInteger(value) && !strings.ContainsAny(value.Raw, `.-"`)
	default:
		isTokens = value.IsArray() && (isTokenField(name) || isTokenIDList(name, value)) || isLogProbability(name)
	}
	return isTokens && !w.isStructure(value)
}

func isLogProbability(name string) bool {
	return strings.Contains(name, "logprob") || strings.Contains(name, "Logprob") || strings.Contains(name, "log_prob")
}

// startsWithInteger reports whether a value is a list of token IDs, or a batch of such lists.
func startsWithInteger(value gjson.Result) bool {
	rest := strings.TrimLeft(value.Raw, "["+jsonview.LeadingSpace)
	afterDigits := strings.TrimLeft(rest, "0123456789")
	return len(afterDigits) < len(rest) && !strings.HasPrefix(afterDigits, ".")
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
	return isLogProbability(raw) || strings.Contains(raw, `_ids"`) || strings.Contains(raw, `"tokens"`)
}
