/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import "github.com/tidwall/gjson"

// ProtocolGeneric is the fallback. Each body is JSON, JSON lines, server-sent events, a form or plain bytes.
const ProtocolGeneric Protocol = "generic"

// generic is the fallback for an unknown protocol.
type generic struct {
	baseProtocol
}

func (generic) name() Protocol { return ProtocolGeneric }
func (generic) family() Family { return FamilyGeneric }

func (generic) describe() traits {
	return traits{credentials: noCredentials}
}

// observe records metadata only for streams that resemble an LLM API. ReportsError detects errors in other bodies.
func (generic) observe(frame gjson.Result, s *summary) {
	isLLMFrame := observeLLMFrame(frame, s)
	if !isLLMFrame && s.hasLLMFrame {
		s.observeError(frame.Get("error"))
	}
}
