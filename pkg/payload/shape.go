/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

const (
	// maxShapeFields limits the top-level JSON fields that readShape indexes. LLM APIs use fewer than a hundred.
	maxShapeFields = 256
	// edgeBytes is how much of each end of a body is searched for the fields of an LLM API.
	edgeBytes = 4 << 10
)

// mayBeLLM rules out most bodies of predictive models, without parsing them. data may be the beginning of a request, of
// a response or of a stream.
func mayBeLLM(data []byte) bool {
	kind, text := bodyparse.Sniff("", data), strings.TrimLeft(jsonview.View(data), jsonview.LeadingSpace)
	return kind == bodyparse.Events || (kind == bodyparse.JSON && mayHaveLLMShape(text))
}

// mayHaveLLMShape reports whether a field of an LLM API occurs within edgeBytes of either end of text.
func mayHaveLLMShape(text string) bool {
	head := text[:min(len(text), edgeBytes)]
	if mentionsLLMField(head) {
		return true
	}
	const maxNameBytes = 32
	return len(text) > edgeBytes && mentionsLLMField(text[max(len(text)-edgeBytes, edgeBytes-maxNameBytes):])
}

// mentionsLLMField reports whether a JSON fragment contains, at any depth, a field that suggests an LLM API. Long
// fields such as "tools" count too, because they can push the identifying fields out of the fragment. "model" does not
// count, because many predictive models use it too.
func mentionsLLMField(text string) bool {
	for {
		colon := strings.IndexByte(text, ':')
		if colon < 0 {
			return false
		}
		end := colon - 1
		for end > 0 && text[end] <= ' ' {
			end--
		}
		end = max(end, 0)
		name := text[strings.LastIndexByte(text[:end], '"')+1 : end]
		text = text[colon+1:]

		switch name {
		case "messages", "contents", "prompt", "role", "system", "instructions", "tools",
			"object", "choices", "candidates", "usage", "usageMetadata", "done", "stop", "stop_reason", "embeddings",
			"billed_units", "param", "finish_reason", "completion_tokens", "output_tokens":
			return true
		case "type":
			if hasAnyPrefix(strings.TrimLeft(text, jsonview.LeadingSpace), `"response.`, `"message`) {
				return true
			}
		case "input":
			if hasAnyPrefix(strings.TrimLeft(text, " \t\r\n["), `"`, "{") { // Numbers are features.
				return true
			}
		}
	}
}

// shape indexes the top-level fields of a JSON object without copying them, so a lookup needs no further scan.
type shape map[string]gjson.Result

// readShape indexes the top-level fields of possibly truncated JSON. It returns nil if text cannot be an LLM body.
func readShape(text string) shape {
	text = strings.TrimLeft(text, jsonview.LeadingSpace)
	if !strings.HasPrefix(text, "{") || !mayHaveLLMShape(text) {
		return nil
	}
	s := shape{}
	for name, value := range jsonview.Fields(gjson.Parse(text)) {
		if len(s) == maxShapeFields {
			break
		}
		s[name] = value
	}
	return s
}

// has reports whether one of the fields is there and is not null.
func (s shape) has(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return s[name].Type != gjson.Null })
}

// first returns the object with which the named array field begins, as in [{...}] or [[{...}]], or an empty result.
func (s shape) first(name string) gjson.Result {
	list := s[name]
	if !list.IsArray() {
		return gjson.Result{}
	}
	rest := strings.TrimLeft(list.Raw, " \t\r\n[")
	if !strings.HasPrefix(rest, "{") {
		return gjson.Result{}
	}
	return gjson.Parse(rest) // Get stops at the end of the element.
}

// requestAPI returns the LLM API whose shape a request has, or nil.
func (s shape) requestAPI() (api llmProtocol, operation Operation) {
	for _, candidate := range shapedRequests {
		switch matched := candidate.matchRequestShape(s); matched {
		case OperationNone:
		case OperationTextCompletion: // Other APIs have a prompt too, so they take precedence.
			api, operation = candidate, matched
		default:
			return candidate, matched
		}
	}
	return api, operation
}

func (s shape) hasModel() bool {
	return s["model"].Type == gjson.String
}

// hasLLMInput reports whether an input field of an LLM API has texts or objects. Numbers there are features.
func (s shape) hasLLMInput() bool {
	return slices.ContainsFunc([]string{"messages", "input", "prompt", "contents"}, func(name string) bool {
		return hasAnyPrefix(strings.TrimLeft(s[name].Raw, " \t\r\n["), `"`, "{")
	})
}

func (s shape) hasMessages() bool {
	// Accept "messages":[] if the request names a model, because jsonview.Abridger empties a large body's long lists.
	return s.first("messages").Get("role").Exists() || (s.hasModel() && s["messages"].Raw == "[]")
}

// responseAPI returns the LLM API whose shape a response or a frame has, or nil.
func (s shape) responseAPI() (llmProtocol, Operation) {
	for _, candidate := range llmProtocols {
		if operation, isMatch := candidate.matchResponseShape(s); isMatch {
			return candidate, operation
		}
	}
	return nil, OperationNone
}

// reportsGeneration reports whether a response counts tokens as one of the LLM APIs does. Any other top-level object
// needs a count of output or a finish_reason, because a predictive model may count its input, or predict a stop_reason.
func (s shape) reportsGeneration() bool {
	var usage, others tokenCounts
	usage.read(s["usage"], maxUsageDepth)
	usage.read(s["interaction"].Get("usage"), maxUsageDepth)
	for _, value := range s {
		others.read(value, 1)
		if value.IsObject() && value.Get("finish_reason").Type != gjson.Null {
			return true
		}
	}
	return usage != tokenCounts{} || others.completion+others.output > 0
}

// isClassification reports whether a response looks like a classifier's: its usage has input tokens but no output
// tokens. Text generators can omit the output count too. So if the requested operation generates text, or the usage has
// only a total, the response must also contain a "data" or "results" array.
func (s shape) isClassification(requested Operation) bool {
	var counts tokenCounts
	counts.read(s["usage"], maxUsageDepth)
	usage := counts.normalize()
	mayGenerate := requested.GeneratesText() || max(counts.prompt, counts.input) == 0
	hasResults := s["data"].IsArray() || s["results"].IsArray()
	return usage.InputTokens > 0 && usage.OutputTokens == 0 && (hasResults || !mayGenerate)
}

// isOpenAIError reports whether a response has all the fields of an error of OpenAI's API. Any may be null.
func (s shape) isOpenAIError() bool {
	details := s["error"]
	return details.Get("message").Exists() && details.Get("type").Exists() && details.Get("param").Exists()
}

// mayHavePrompt reports whether a request has a prompt, or may hide one because it is compressed, truncated or a form.
func mayHavePrompt(request []byte) bool {
	// An update of a stored object is small, and parsing a predictive model's batch would double the sidecar's CPU time.
	const maxUpdateBytes = 64 << 10
	if len(request) > maxUpdateBytes {
		return true
	}
	for name, value := range jsonview.Fields(jsonview.Parse(request)) {
		switch name {
		case "messages", "message", "contents", "content", "prompt", "input", "inputs", "query", "question", "text":
			if !jsonview.IsEmpty(value) {
				return true
			}
		}
	}
	return len(request) > 0 && !jsonview.IsValid(jsonview.View(request))
}
