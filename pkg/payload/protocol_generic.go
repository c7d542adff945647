/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
)

// ProtocolGeneric is the fallback. Each body is JSON, JSON lines, server-sent events, a form or plain bytes.
const ProtocolGeneric Protocol = "generic"

// generic is the fallback for an unknown protocol. Its bodies are decoded by decodeGeneric.
type generic struct {
	baseProtocol
}

func (generic) name() Protocol { return ProtocolGeneric }
func (generic) family() Family { return FamilyGeneric }

func (generic) describe() traits {
	return traits{
		// inferencePaths has the routes of vLLM and TorchServe that belong to no protocol.
		inferencePaths: []string{
			"/v1/chat/completions/batch", "/inference/v1/generate", "/generative_scoring", "/pooling", "/classify", "/score",
			"/v1/score", "/predictions/*", "/explanations/*",
		},
		credentials: noCredentials,
	}
}

// observe records metadata only for streams that resemble an LLM API. ReportsError detects errors in other bodies.
func (generic) observe(frame gjson.Result, s *summary) {
	isLLMFrame := observeLLMFrame(frame, s)
	if !isLLMFrame && s.hasLLMFrame {
		s.observeError(frame.Get("error"))
	}
}

// decodeGeneric is the fallback that sets p.Text and p.SearchText if the protocol's decoder found no text.
func decodeGeneric(body Body, isStream bool, p *Payload) {
	kind, text := bodyparse.Classify(body.ContentType, body.Data)
	switch {
	case body.IsProtobuf():
	case kind == bodyparse.Multipart:
		p.SearchText = formText(text)
		p.setText(p.SearchText)
		return
	case isStream || isJSONLines(body.Data):
		p.Text = joinFrames(body.Data)
		if p.Text != "" {
			return
		}
	}
	if kind == bodyparse.Binary {
		p.SearchText = EmbeddedStrings(body.Data)
		return
	}
	p.Truncated = p.Truncated || len(text) > maxTextBytes
	p.setText(unescapeJSON(strings.Clone(text[:min(len(text), maxTextBytes)])))
}
