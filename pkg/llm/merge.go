/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package llm

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// Merge returns the answer that the API gives without streaming, as JSON, and whether that was possible:
// the stream is whole, has no error inside, and nothing but padding and repetitions gets lost.
func Merge(path string, stream []byte) ([]byte, bool) {
	m := merge(stream)
	if answer := m.finish(); asked(path) && m.ended && !m.broken {
		return answer, true
	}
	return nil, false
}

// MergingBytes is what Merge takes beside a stream of so many bytes.
func MergingBytes(stream int64) int64 { return 5*stream + 64<<10 }

type (
	object = map[string]any
	list   = []any
)

// merging makes one answer of frames. There is one rule: texts are joined, lists are merged by the index of
// their items, and other values are replaced. It holds for what comes in pieces. Elsewhere texts and lists
// are replaced, too. An empty value replaces nothing.
type merging struct {
	answer object
	// ended says that nothing is missing, and broken that there is an error, or what can't be merged.
	ended, broken bool
}

var (
	// pieces are the members that come in pieces, with all that is in them.
	pieces = map[string]bool{
		"delta": true, "message": true, "content": true, "text": true, "logprobs": true, "token_ids": true,
		"response": true, "thinking": true, "tool_calls": true, // Ollama
	}
	// labels are the texts in them that are whole.
	labels = map[string]bool{"id": true, "type": true, "role": true, "name": true, "format": true}
)

// merge merges the frames of a stream as far as they go.
func merge(stream []byte) *merging {
	m := &merging{answer: object{}}
	var buffer bytes.Buffer
	decoder := json.NewDecoder(&buffer)
	decoder.UseNumber() // Or large numbers would change.
	for data := range frames(stream) {
		if string(data) == "[DONE]" {
			m.ended = true
			continue
		}
		if crowded(data) {
			m.broken = true
			break
		}
		frame := object{} // To clear a map takes as long as the largest frame that it had.
		buffer.Write(data)
		if decoder.Decode(&frame) != nil {
			break
		}
		m.take(frame)
	}
	_, err := decoder.Token()
	m.broken = m.broken || err != io.EOF // Something is left that is no frame.
	return m
}

// take merges a frame. Here are the exceptions of each API.
func (m *merging) take(frame object) {
	kind := word(frame, "type")
	m.ended = m.ended || slices.Contains(lastEvents, kind) || frame["done"] == true
	addItem := func(name string, item object, index string) {
		if item != nil {
			item["index"] = frame[index]
			m.answer[name] = m.join(m.answer[name], list{item}, true)
		}
	}
	switch {
	case kind == "" || frame["choices"] != nil:
		m.add(m.answer, frame, false)
	case kind == "message_start":
		m.answer["type"], m.answer["role"] = "message", "assistant" // vLLM left them out.
		m.add(m.answer, member(frame, "message"), false)
	case kind == "content_block_start":
		addItem("content", member(frame, "content_block"), "index")
	case kind == "content_block_delta":
		delta := member(frame, "delta")
		delete(delta, "type")
		if citation := delta["citation"]; citation != nil {
			delta = object{"citations": list{citation}}
		}
		addItem("content", delta, "index")
	case kind == "message_delta":
		if read := member(frame, "usage")["cache_read_input_tokens"]; read != nil && read != json.Number("0") {
			delete(member(m.answer, "usage"), "input_tokens") // vLLM had the cached tokens in it.
		}
		m.add(m.answer, member(frame, "delta"), false)
		m.add(m.answer, object{"usage": frame["usage"]}, false)
	case kind == "message_stop", kind == "ping", kind == "content_block_stop":
	case kind == "response.output_item.done":
		addItem("output", member(frame, "item"), "output_index")
	case kind == "response.completed", kind == "response.incomplete":
		m.add(m.answer, member(frame, "response"), false)
		output, _ := m.answer["output"].(list) // Some servers have it only in the items.
		m.broken = m.broken || len(output) == 0
	case strings.HasPrefix(kind, "response.") && kind != "response.failed":
	default:
		m.broken = true // It is an error, or nobody knows it.
	}
}

func (m *merging) add(into, part object, piece bool) {
	for name, value := range part {
		before, found := into[name]
		if found && value == nil || before != nil && (value == "" || value == json.Number("0")) {
			continue
		}
		piece := piece || pieces[name]
		switch value := value.(type) {
		case object:
			inner, _ := before.(object)
			if inner == nil {
				inner = make(object, len(value))
				into[name] = inner
			}
			m.add(inner, value, piece)
		case list:
			into[name] = m.join(before, value, piece)
		case string:
			if piece && before != nil && !labels[name] {
				into[name] = m.append(before, value)
			} else if before != any(value) {
				into[name] = value
			}
		default:
			into[name] = value
		}
	}
}

// text is one that grows.
type text struct{ strings.Builder }

func (t *text) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// append joins texts.
func (m *merging) append(before any, value string) any {
	// Half a character can't be read. The other half is in the next frame.
	m.broken = m.broken || strings.ContainsRune(value, utf8.RuneError)
	if blocks, isList := before.(list); isList { // Mistral's content, behind the reasoning
		return m.join(blocks, list{object{"type": "text", "text": value}}, true)
	}
	joined, grows := before.(*text)
	if !grows {
		joined = new(text)
		fmt.Fprint(joined, before)
	}
	joined.WriteString(value)
	return joined
}

// join merges lists.
func (m *merging) join(before any, items list, piece bool) any {
	const most = 1000 // or it takes too long to find an item by its index
	joined, isList := before.(list)
	if !isList {
		m.broken = m.broken || before != nil && before != ""
		joined = list{}
	}
	for _, item := range items {
		part, _ := item.(object)
		into := continued(joined[max(0, len(joined)-most):], part, piece)
		switch {
		case into != nil:
			m.add(into, part, piece)
		case index(part) != "" || goesOn(part, piece):
			into = make(object, len(part))
			m.add(into, part, piece)
			joined = append(joined, into)
			m.broken = m.broken || len(joined) > most
		case !piece:
			return items
		case part != nil:
			raw, _ := json.Marshal(part) // It takes an eighth of the memory.
			joined = append(joined, json.RawMessage(raw))
		default:
			joined = append(joined, item)
		}
	}
	return joined
}

// continued returns the item of a list that a part continues, nil if the part begins a new one.
func continued(items list, part object, piece bool) object {
	at, id := index(part), word(part, "id")
	for _, item := range slices.Backward(items) {
		item, _ := item.(object)
		if at != "" && at != index(item) {
			continue
		}
		if before := word(item, "id"); id != "" && before != "" && id != before {
			return nil // Some servers give every tool call the index 0, or none.
		}
		if at != "" || part["id"] == "" || goesOn(part, piece) && word(part, "type") == word(item, "type") {
			return item
		}
		return nil
	}
	return nil
}

// goesOn reports whether an item may continue without an index: a choice, or a text as Mistral's reasoning.
func goesOn(item object, piece bool) bool {
	return item["delta"] != nil || piece && (item["text"] != nil || item["thinking"] != nil)
}

// finish returns the answer as JSON, in the form that it has without frames.
func (m *merging) finish() []byte {
	answer := m.answer
	delete(answer, "obfuscation") // It pads frames, so that their lengths reveal nothing.
	delete(answer, "p")           // Mistral's padding
	if answer["object"] == "chat.completion.chunk" {
		answer["object"] = "chat.completion"
	}
	choices := numbered(answer["choices"])
	finished := len(choices) > 0 || answer["stop_reason"] != nil
	for i, choice := range choices {
		reason := word(choice, "finish_reason")
		finished = finished && reason != "" && (index(choice) == "" || index(choice).String() == fmt.Sprint(i))
		m.broken = m.broken || failed(reason)
		if message := member(choice, "delta"); message != nil {
			if call := member(message, "tool_calls"); call != nil {
				message["tool_calls"] = list{call} // TGI
			}
			for _, call := range numbered(message["tool_calls"]) {
				delete(call, "index")
			}
			message["content"] = cmp.Or(message["content"], nil)
			choice["message"] = message
			delete(choice, "delta")
		}
	}
	for _, holder := range append(choices, member(answer, "x_groq")) { // Moonshot, Groq
		if usage := holder["usage"]; usage != nil {
			answer["usage"] = cmp.Or(answer["usage"], usage)
			delete(holder, "usage")
		}
	}
	for _, item := range slices.Concat(numbered(answer["content"]), numbered(answer["output"])) {
		delete(item, "index")
		if input := fmt.Sprint(cmp.Or(item["partial_json"], any(""))); input != "" {
			item["input"] = json.RawMessage(input)
		}
		delete(item, "partial_json")
	}
	m.ended = m.ended || finished
	fault, _ := json.Marshal(answer["error"])
	m.broken = m.broken || errorType(fault) != ""
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	m.broken = m.broken || encoder.Encode(answer) != nil // The input of a tool may be no JSON.
	return bytes.TrimSpace(b.Bytes())
}

// numbered puts the items of a list in the order of their indexes, and returns them.
func numbered(value any) []object {
	items, _ := value.(list)
	place := func(item any) string { o, _ := item.(object); return fmt.Sprintf("%9s", index(o)) }
	slices.SortStableFunc(items, func(a, b any) int { return cmp.Compare(place(a), place(b)) })
	var objects []object
	for _, item := range items {
		if o, _ := item.(object); o != nil {
			objects = append(objects, o)
		}
	}
	return objects
}

// crowded reports whether JSON has more values than any conversation. In Go they take a hundred times its bytes.
func crowded(data []byte) bool {
	const most = 1 << 18
	return len(data) > most && bytes.Count(data, []byte("{"))+bytes.Count(data, []byte("["))+bytes.Count(data, []byte(",")) > most
}

func index(o object) json.Number          { n, _ := o["index"].(json.Number); return n }
func word(o object, name string) string   { s, _ := o[name].(string); return s }
func member(o object, name string) object { inner, _ := o[name].(object); return inner }
