/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agenttest

import (
	"fmt"
	"strings"
)

// LLMStream is a streamed answer with one frame per token.
type LLMStream struct {
	// Path is where the API is served.
	Path string
	// Answer is the text of all tokens.
	Answer string
	// Frames has the server-sent events. The last one ends the stream, with 7 input tokens and the output tokens.
	Frames []string
}

// Body returns the whole response.
func (s LLMStream) Body() string {
	return strings.Join(s.Frames, "")
}

// ChatStream returns a chat completion of the given number of tokens. Its frames are as large as OpenAI's.
func ChatStream(tokens int) LLMStream {
	const prefix = `data: {"id":"chatcmpl-0123456789abcdefghijklmnopqrs","object":"chat.completion.chunk",` +
		`"created":1790000000,"model":"my-model","system_fingerprint":"fp_0123456789","choices":[`
	s := newLLMStream("/v1/chat/completions", tokens,
		prefix+`{"index":0,"delta":{"content":%q},"logprobs":null,"finish_reason":null}]}`+"\n\n")
	s.Frames = append(s.Frames, prefix+`{"index":0,"delta":{},"finish_reason":"stop"}]}`+"\n\n"+
		prefix+fmt.Sprintf(`],"usage":{"prompt_tokens":7,"completion_tokens":%d}}`, tokens)+"\n\ndata: [DONE]\n\n")
	return s
}

// ResponsesStream returns a stream of the Responses API, whose last frame repeats the whole answer.
func ResponsesStream(tokens int) LLMStream {
	s := newLLMStream("/v1/responses", tokens, "event: response.output_text.delta\n"+
		`data: {"type":"response.output_text.delta","item_id":"msg_0123456789abcdef0123456789abcdef",`+
		`"output_index":0,"content_index":0,"delta":%q,"logprobs":[]}`+"\n\n")
	s.Frames = append(s.Frames, fmt.Sprintf("event: response.completed\n"+
		`data: {"type":"response.completed","response":{"id":"resp_1","object":"response","status":"completed",`+
		`"model":"my-model","output":[{"type":"message","role":"assistant","content":[{"type":"output_text",`+
		`"text":%q}]}],"usage":{"input_tokens":7,"output_tokens":%d}}}`+"\n\n", s.Answer, tokens))
	return s
}

func newLLMStream(path string, tokens int, frameFormat string) LLMStream {
	s := LLMStream{Path: path}
	var answer strings.Builder
	for i := range tokens {
		token := fmt.Sprintf(" %d", i)
		answer.WriteString(token)
		s.Frames = append(s.Frames, fmt.Sprintf(frameFormat, token))
	}
	s.Answer = answer.String()
	return s
}
