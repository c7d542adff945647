/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// ProtocolOpenAIEmbeddings is embeddings and reranking.
const ProtocolOpenAIEmbeddings Protocol = "openai-embeddings"

// openAIEmbeddings decodes OpenAI's embeddings, and the other APIs of the same servers that generate nothing, such as
// those that rerank, score and classify.
type openAIEmbeddings struct {
	openAIStyle
}

func (openAIEmbeddings) name() Protocol { return ProtocolOpenAIEmbeddings }

func (openAIEmbeddings) describe() traits {
	return traits{
		credentials: noCredentials,
		structure:   []string{"meta.tokens", "meta.billed_units"},
	}
}

func (openAIEmbeddings) matchPath(path string) (Operation, bool) {
	if hasAnySuffix(path, "/rerank", "/reranking") {
		return OperationRerank, true
	}
	return OperationEmbeddings, hasAnySuffix(path, "/embeddings", "/v2/embed") // Cohere's answer has no model.
}

func (openAIEmbeddings) matchRequestShape(s shape) Operation {
	if s.hasModel() && s.has("input") && s.has("encoding_format") {
		return OperationEmbeddings
	}
	return OperationNone
}

func (openAIEmbeddings) matchResponseShape(s shape) (Operation, bool) {
	item, isList := s.first("data"), s["object"].Str == "list"
	isBilled := s["meta"].Get("billed_units").IsObject() // Cohere
	hasVectors := isList && (item.Get("object").Str == "pooling" || item.Get("embedding").Exists())
	if hasVectors || (isBilled && s.has("embeddings")) {
		return OperationEmbeddings, true
	}
	hasScores := (isBilled || s.has("usage")) && s.first("results").Get("relevance_score").Exists()
	return OperationRerank, hasScores || (isList && item.Get("object").Str == "score")
}

func (openAIEmbeddings) matchResponse(frame gjson.Result) bool {
	return frame.Get("object").Str == "list" && frame.Get("data.0.embedding").Exists()
}

func (openAIEmbeddings) observe(frame gjson.Result, s *summary) {
	for name, value := range jsonview.Fields(frame) {
		if name == "meta" { // Cohere
			s.observeUsage(value)
		}
		if name == "interaction" { // The last event of a stream of Google's Interactions API.
			s.observeUsage(value.Get("usage"))
			jsonview.SetLabel(&s.model, value.Get("model"))
		}
		s.observeCommon(name, value)
	}
}
