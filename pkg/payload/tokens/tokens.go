/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package tokens recognizes the fields in which model servers and their clients send tokens and log probabilities.
// Redaction removes these fields, an erasure cannot read them, and a response that is too large loses some of them.
package tokens

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// tokenFieldEndings are the suffixes of the field names that hold tokens, in lower case and without underscores. They
// cover vLLM, SGLang, TGI, llama.cpp, Ollama, Triton and the hosted APIs.
var tokenFieldEndings = []string{
	"tokens", "tokenids", "tokenstrs", "tokenstrings", "inputids", "outputids", "completionprobabilities",
}

// tokenSettings are request settings that list tokens, but do not encode the prompt or the answer.
var tokenSettings = []string{"stop_token_ids", "allowed_token_ids", "preserved_tokens"}

// IsField reports whether a list or a tensor with this name has tokens or log probabilities.
func IsField(name string) bool {
	plain := plainName(name)
	hasEnding := slices.ContainsFunc(tokenFieldEndings, func(end string) bool { return strings.HasSuffix(plain, end) })
	return (hasEnding || strings.Contains(plain, "logprob")) && !isTokenSetting(name)
}

// IsIDList reports whether a field is a list of integers whose name mentions tokens, such as Dynamo's token_data.
func IsIDList(name string, value gjson.Result) bool {
	return StartsWithInteger(value) && strings.Contains(plainName(name), "token") && !isTokenSetting(name)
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

// IsLogProbability reports whether a field with this name holds log probabilities.
func IsLogProbability(name string) bool {
	return strings.Contains(name, "logprob") || strings.Contains(name, "Logprob") || strings.Contains(name, "log_prob") ||
		name == "completion_probabilities" // llama.cpp
}

// StartsWithInteger reports whether a value is a list of token IDs, or a batch of such lists.
func StartsWithInteger(value gjson.Result) bool {
	rest := strings.TrimLeft(value.Raw, "["+jsonview.LeadingSpace)
	afterDigits := strings.TrimLeft(rest, "0123456789")
	return len(afterDigits) < len(rest) && !strings.HasPrefix(afterDigits, ".")
}

// IsPrompt reports whether a field with this name holds either a text or its token IDs. isLLM says whether the body
// belongs to an LLM's API, because the input of another model is a list of features.
func IsPrompt(name string, isLLM bool) bool {
	isLLMInput := isLLM && (name == "input" || name == "context")
	return name == "prompt" || isLLMInput
}
