/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"strings"

	"github.com/tidwall/gjson"
)

// openAIEmbeddings decodes OpenAI's embeddings, and the rerank API that the same servers offer.
type openAIEmbeddings struct {
	llmProtocol
}

var openAIEmbeddingsTraits = traits{
	name:   ProtocolOpenAIEmbeddings,
	family: FamilyLLM,
}

func (openAIEmbeddings) traits() *traits { return &openAIEmbeddingsTraits }

func (openAIEmbeddings) matchPath(path string) (Operation, bool) {
	if hasAnySuffix(path, "/rerank", "/reranking") {
		return OperationRerank, true
	}
	return OperationEmbeddings, strings.HasSuffix(path, "/embeddings") && !strings.HasSuffix(path, "/api/embeddings")
}

func (openAIEmbeddings) matchResponse(frame gjson.Result) bool {
	return frame.Get("object").Str == "list" && frame.Get("data.0.embedding").Exists()
}

func (openAIEmbeddings) observe(frame gjson.Result, s *summary) {
	for name, value := range fields(frame) {
		if name == "meta" { // Cohere's rerank API
			s.observeUsage(value)
		}
		s.observeCommon(name, value)
	}
}
