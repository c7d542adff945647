/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package llm reads what clients ask of language models, and what the models answer, in the APIs of
// OpenAI, Anthropic and Ollama. Many servers have these APIs, and each deviates a little:
// docs/guides/language-models.md lists them.
//
// Read gives the facts of an answer, such as its tokens. Merge makes one answer of a stream. Conversation
// and Answer give the texts that a person reads. All are pure. A body may be cut off, or no JSON: what
// can't be read is left out. An empty path is one that nobody knows: then the body shows whether it is a
// language model's.
package llm

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"iter"
	"slices"
	"strconv"
	"strings"
)

// Facts is what a request or an answer says of itself. Names and meanings are those of OpenTelemetry's
// conventions for generative AI, release v0.1.0. A zero value is one that the body doesn't have.
type Facts struct {
	// Operation is chat, text_completion, embeddings, rerank or transcription.
	Operation string
	// RequestModel is the model asked for, and ResponseModel the one that answered.
	RequestModel, ResponseModel string
	// FinishReasons has one for each choice, "error" where a choice has none.
	FinishReasons []string
	// InputTokens include CachedTokens, which were read from a cache, and OutputTokens include
	// ReasoningTokens, whoever serves.
	InputTokens, CachedTokens, OutputTokens, ReasoningTokens int64
	// Error is the type or code of an error in the answer, _OTHER without one. The status may be 200.
	Error string
	// Background is the id of an answer that was made in the background. It has its tokens each time that it is fetched.
	Background string

	// Stream says that the answer comes in frames: server-sent events, or lines of JSON.
	Stream bool
	// Complete says that nothing of the answer is missing, even if the stream has no end.
	Complete bool
}

// isBackground reports whether a path fetches an answer that the client didn't wait for.
func isBackground(path string) bool {
	last := strings.LastIndexByte(path, '/') + 1
	return strings.HasPrefix(path[last:], "resp_") && strings.HasSuffix(path[:last], "/responses/")
}

// Operation returns what a request's path, without its query, asks of a language model. It is empty for
// every other path.
func Operation(path string) string {
	ends := func(with ...string) bool {
		return slices.ContainsFunc(with, func(end string) bool { return strings.HasSuffix(path, end) })
	}
	switch {
	case ends("/chat/completions", "/responses", "/v1/messages", "/api/chat"), isBackground(path):
		return "chat"
	case ends("/completions", "/api/generate"):
		return "text_completion"
	case ends("/embeddings", "/api/embed"):
		return "embeddings"
	case ends("/rerank"):
		return "rerank"
	case ends("/audio/transcriptions", "/audio/translations"):
		return "transcription"
	}
	return ""
}

// asked reports whether a language model may have been asked. KServe's logger doesn't tell the path.
func asked(path string) bool { return path == "" || Operation(path) != "" }

// Attributes gives the names and values of the facts as an event has them, if a language model was asked.
// Texts are as the body has them: nobody has checked that an event can carry them.
func (f Facts) Attributes() iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for _, a := range [...]struct{ name, value string }{
			{"genaioperation", f.Operation},
			{"genairequestmodel", f.RequestModel},
			{"genairesponsemodel", f.ResponseModel},
			{"genaifinishreasons", strings.Join(f.FinishReasons, ",")},
			{"genaiinputtokens", strconv.FormatInt(f.InputTokens, 10)},
			{"genaicachedtokens", strconv.FormatInt(f.CachedTokens, 10)},
			{"genaioutputtokens", strconv.FormatInt(f.OutputTokens, 10)},
			{"genaireasoningtokens", strconv.FormatInt(f.ReasoningTokens, 10)},
			{"genaierrortype", f.Error},
		} {
			if f.Operation != "" && a.value != "" && a.value != "0" && !yield(a.name, a.value) {
				return
			}
		}
	}
}

// ReadRequest returns the facts of a request's body.
func ReadRequest(path string, body []byte) Facts {
	var request struct{ Model string }
	switch {
	case Operation(path) == "":
	case isForm(body):
		for name, text := range fields(body) {
			if name == "model" {
				request.Model = text
			}
		}
	default:
		decode(body, &request)
	}
	return Facts{Operation: Operation(path), RequestModel: request.Model}
}

// Read returns the facts of an answer's body, whole or in frames, whatever its content type is. The end
// of a stream is enough for most of them. Where the path asks nothing of a language model, Read takes
// server-sent events alone.
func Read(path string, body []byte) Facts {
	if !asked(path) && !isEvents(body) {
		return Facts{}
	}
	r := reading{Facts: Facts{Operation: Operation(path), Stream: isEvents(body)}, usage: map[string]int64{}}
	switch {
	case r.Stream || asked(path) && !r.take(body):
		for data := range frames(body) {
			r.Stream = r.take(data) || r.Stream
		}
		r.Complete = r.ended || len(r.reasons) > 0 && !slices.Contains(r.reasons, "")
	case asked(path):
		r.Stream, r.Complete = r.goesOn, !r.goesOn
	}
	if r.Background == "" && isBackground(path) {
		// The client had the tokens with the first answer.
		r.InputTokens, r.CachedTokens, r.OutputTokens, r.ReasoningTokens = 0, 0, 0, 0
	}
	if strings.Join(r.reasons, "") != "" {
		for _, reason := range r.reasons {
			r.FinishReasons = append(r.FinishReasons, cmp.Or(reason, "error"))
		}
	}
	return r.Facts
}

// isEvents reports whether a body, or the end of one, is of server-sent events. No line of JSON begins so.
func isEvents(body []byte) bool {
	start := body[:min(len(body), 4<<10)]
	return bytes.HasPrefix(start, []byte("data:")) || bytes.Contains(start, []byte("\ndata:"))
}

// frames gives the JSON of each frame of a stream: the data of a server-sent event, or a line. No server
// breaks its data into lines, and some leave out the empty line between two events.
func frames(stream []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for line := range bytes.Lines(stream) {
			name, data, _ := bytes.Cut(line, []byte(":"))
			switch {
			case line[0] == '{':
				data = line
			case string(name) == "error": // llama.cpp, until late in 2025
				data = slices.Concat([]byte(`{"error":`), data, []byte("}"))
			case string(name) != "data":
				continue
			}
			if data = bytes.TrimSpace(data); len(data) > 0 && !yield(data) {
				return
			}
		}
	}
}

// frame is what a body or a frame of one says, in the members of all the APIs. No member takes any JSON: a client that
// packs many small values into a body would take fifty times its size from the agent.
type frame struct {
	part
	// Choices are of OpenAI's completions. Few answers have more than these, and a frame of a stream has one.
	Choices [32]*struct {
		Index        *int
		FinishReason string `json:"finish_reason"`
		Usage        usage
	}
	// Response is of OpenAI's responses, Message and Delta are of Anthropic's messages.
	Response, Message, Delta *part
}

// part is what a frame says itself, or in an object within.
type part struct {
	Type, Model string
	Error, Code json.RawMessage
	// Usage has the tokens. Rerankers have them in meta, Groq in a member of its own, Moonshot in a choice.
	Usage, Meta usage
	Groq        usage `json:"x_groq"`
	// Of OpenAI's responses.
	ID, Status string
	Background bool
	Incomplete struct{ Reason string } `json:"incomplete_details"`
	// Of Anthropic's messages.
	StopReason string `json:"stop_reason"`
	// Of Ollama's own API.
	Done       *bool
	DoneReason string  `json:"done_reason"`
	Prompt     float64 `json:"prompt_eval_count"`
	Cached     float64 `json:"prompt_eval_cached_count"`
	Output     float64 `json:"eval_count"`
}

// usage has counts by their names, some in objects of their own. What is too long for that is left out.
type usage object

func (u *usage) UnmarshalJSON(data []byte) error {
	const most = 16 << 10
	if len(data) > most {
		return nil
	}
	return json.Unmarshal(data, (*object)(u))
}

// lastEvents end a stream of Anthropic's messages, or of OpenAI's responses or transcripts.
var lastEvents = []string{"message_stop", "response.completed", "response.incomplete", "response.failed", "transcript.text.done"}

// reading collects the facts of frames.
type reading struct {
	Facts
	frame frame // The latest one.
	// usage has the latest counts by their name in any API.
	usage map[string]int64
	// reasons are the finish reasons by the index of their choice, empty where there is none yet.
	reasons []string
	// ended says that the last frame was there, and goesOn that a frame announced another one.
	ended, goesOn bool
}

// take reads a frame, and reports whether it is one.
func (r *reading) take(data []byte) bool {
	if string(data) == "[DONE]" {
		r.ended = true
		return true
	}
	f := &r.frame
	*f = frame{}
	if !decode(data, f) {
		return false
	}
	if f.Type == "error" && errorType(f.Error) == "" {
		f.Error = json.RawMessage(`{"code":` + cmp.Or(string(f.Code), "null") + "}") // OpenAI's responses
	}
	for _, part := range [...]*part{&f.part, f.Response, f.Message, f.Delta} {
		if part != nil {
			r.add(part)
		}
	}
	for i, choice := range f.Choices {
		if choice == nil {
			continue
		}
		if choice.Index != nil {
			i = *choice.Index
		}
		r.finish(i, choice.FinishReason)
		r.count(object(choice.Usage))
	}
	r.goesOn = f.Done != nil && !*f.Done
	return true
}

func (r *reading) add(f *part) {
	if f.Background {
		r.Background = f.ID
	}
	r.ResponseModel = cmp.Or(f.Model, r.ResponseModel)
	r.Error = cmp.Or(r.Error, errorType(f.Error))
	for _, usage := range [...]usage{f.Groq, f.Meta, f.Usage} {
		r.count(object(usage))
	}
	if f.Prompt > 0 || f.Output > 0 {
		r.count(object{"prompt_tokens": f.Prompt, "cached_tokens": f.Cached, "completion_tokens": f.Output})
	}
	if reason := cmp.Or(f.StopReason, f.DoneReason); reason != "" {
		r.finish(0, reason)
	}
	switch f.Status {
	case "completed", "incomplete", "failed":
		r.finish(0, cmp.Or(f.Incomplete.Reason, f.Status))
	}
	r.ended = r.ended || slices.Contains(lastEvents, f.Type) || f.Done != nil && *f.Done
}

// finish takes the finish reason of a choice. OpenAI's API gives at most 128 choices.
func (r *reading) finish(choice int, reason string) {
	if choice < 0 || choice >= 128 {
		return
	}
	for len(r.reasons) <= choice {
		r.reasons = append(r.reasons, "")
	}
	r.reasons[choice] = cmp.Or(reason, r.reasons[choice])
	if failed(reason) {
		r.Error = cmp.Or(r.Error, reason)
	}
}

// failed reports whether a finish reason says that the answer isn't whole. The stream may go on to its
// regular end nevertheless, as that of vLLM does.
func failed(why string) bool { return why == "abort" || why == "error" || why == "failed" }

// errorType returns the type or the code of an error, and nothing if there is no error.
func errorType(fault json.RawMessage) string {
	if slices.Contains([]string{"", "null", `""`, "false", "{}"}, string(fault)) {
		return ""
	}
	var e struct {
		Type string
		Code json.RawMessage // A number or a text.
	}
	decode(fault, &e)
	for _, name := range [...]string{e.Type, strings.Trim(string(e.Code), `"`)} {
		if !slices.Contains([]string{"", "null", "None", "error"}, name) {
			return name
		}
	}
	return "_OTHER"
}

// count takes the usage of a frame, and makes its counts mean the same, whoever serves. Counts are totals
// so far, so later ones replace earlier ones.
func (r *reading) count(usage object) {
	if len(usage) == 0 {
		return
	}
	r.note(usage)
	// Anthropic's totals lack what other models did on the way: a summary of the conversation, advice, a refused attempt.
	steps, _ := usage["iterations"].(list)
	sums := object{}
	for _, step := range steps {
		step, _ := step.(object)
		for name, value := range step {
			count, _ := value.(float64)
			sum, _ := sums[name].(float64)
			sums[name] = sum + count
		}
	}
	r.note(sums)
	u := r.usage
	input, output := max(u["prompt_tokens"], u["input_tokens"]), max(u["completion_tokens"], u["output_tokens"])
	cached := max(u["cached_tokens"], u["cache_read_input_tokens"])
	reasoning := max(u["reasoning_tokens"], u["thinking_tokens"])

	// Some servers leave the cached tokens out of the input, or the reasoning out of the output. The total
	// tells, where there is one, and no part can be larger than the whole.
	apart := u["cache_read_input_tokens"] + u["cache_creation_input_tokens"]
	switch missing := u["total_tokens"] - input - output; {
	case u["total_tokens"] == 0 && u["prompt_tokens"] == 0:
		input += apart // Anthropic's messages
	case missing <= 0:
	case input == 0 || missing == apart:
		input += missing
	default:
		output += missing // xAI, and Gemini, which doesn't even say that it is reasoning
	}
	if cached > input {
		input += max(cached, apart)
	}
	output = max(output, reasoning)
	// Zeros, as in Anthropic's last event, mean that nothing is new.
	if input > 0 {
		r.InputTokens, r.CachedTokens = input, cached
	}
	if output > 0 {
		r.OutputTokens, r.ReasoningTokens = output, reasoning
	}
}

// note notes the counts of a usage, and of its details.
func (r *reading) note(usage object) {
	for name, value := range usage {
		switch value := value.(type) {
		case object:
			r.note(value)
		case float64:
			r.usage[name] = int64(min(max(value, 0), 1<<50))
		}
	}
}

// decode reads JSON, and reports whether it is JSON. A member of another type than expected is left out: a
// name has several meanings in several APIs.
func decode(data []byte, into any) bool {
	_, invalid := errors.AsType[*json.SyntaxError](json.Unmarshal(data, into))
	return !invalid
}
