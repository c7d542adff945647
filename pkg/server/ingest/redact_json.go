/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"strings"
)

const (
	// maxLabelBytes is the length up to which a string may be the label of the values next to it.
	maxLabelBytes = 64
	// maxJSONDepth is the limit of encoding/json.
	maxJSONDepth = 10_000
)

// redactJSON redacts a sequence of JSON values, and leaves all other bytes as they are. It returns false if data is not
// JSON, or has a label outside any object. For the name password:
//
//	a field       {"password":"x","a":1}                  {"password":"***","a":1}
//	a long text   {"a":"a long text with password=x"}     {"a":"***"}
//	a label       [{"name":"password","data":["x"]},{}]   ["***",{}]
//	a message     {"role":"user","content":"password=x"}  {"role":"user","content":"***"}
func redactJSON(names sensitiveNames, data []byte) ([]byte, bool) {
	rewriter := jsonRewriter{names: names, input: data, decoder: json.NewDecoder(bytes.NewReader(data))}
	rewriter.decoder.UseNumber() // Not every number fits a float64.
	for {
		err := rewriter.step()
		if errors.Is(err, io.EOF) && len(rewriter.open) == 0 {
			return append(rewriter.output, data[rewriter.copied:]...), true
		}
		if err != nil {
			return nil, false
		}
	}
}

var errNotRedactable = errors.New("the JSON cannot be redacted")

// jsonRewriter copies JSON token by token, and replaces the sensitive values.
type jsonRewriter struct {
	names   sensitiveNames
	decoder *json.Decoder
	input   []byte
	// output is the redacted form of input[:copied].
	output []byte
	copied int
	// open has the containers around the current token, the innermost last.
	open []container
	// expectsKey is true if the next string is the name of a field.
	expectsKey bool
	// key is the name of the latest field.
	key string
}

// container is a JSON object or array.
type container struct {
	isObject bool
	// start is its position in the output.
	start int
	// hasLabel is true if it has a short string that mentions a name.
	hasLabel bool
	// placeholder replaces an object that has a label.
	placeholder string
}

// messagePlaceholders keep the role of a redacted message, by the field and value that name it. Without its role, a
// question could not be told from an answer, and the turns of a conversation would not be recognised.
var messagePlaceholders = map[[2]string]string{
	{"role", "system"}:               `{"role":"system","content":"***"}`,
	{"role", "developer"}:            `{"role":"developer","content":"***"}`,
	{"role", "user"}:                 `{"role":"user","content":"***"}`,
	{"role", "assistant"}:            `{"role":"assistant","content":"***"}`,
	{"role", "tool"}:                 `{"role":"tool","content":"***"}`,
	{"type", "function_call"}:        `{"type":"function_call","arguments":"***"}`,
	{"type", "function_call_output"}: `{"type":"function_call_output","output":"***"}`,
}

// step consumes one token, or one sensitive field.
func (r *jsonRewriter) step() error {
	start := r.offset()
	token, err := r.decoder.Token()
	if err != nil {
		return err
	}

	text, isString := token.(string)
	switch {
	case token == json.Delim('{'), token == json.Delim('['):
		err = r.openContainer(token == json.Delim('{'))
	case token == json.Delim('}'), token == json.Delim(']'):
		err = r.closeContainer()
	case r.expectsKey && r.names.mayOccurIn(text):
		err = r.redactNextValue()
	case r.expectsKey:
		r.key = text
		r.expectsKey = false
		return nil
	case isString:
		err = r.redactString(start, text)
	}
	r.expectsKey = len(r.open) > 0 && r.open[len(r.open)-1].isObject
	return err
}

func (r *jsonRewriter) openContainer(isObject bool) error {
	if len(r.open) > maxJSONDepth {
		return errNotRedactable
	}
	r.copyUpTo(r.offset() - 1)
	r.open = append(r.open, container{isObject: isObject, start: len(r.output), placeholder: redactedJSON})
	return nil
}

// closeContainer replaces an object that has a label. An array passes its label on to the container around it.
func (r *jsonRewriter) closeContainer() error {
	closed := r.open[len(r.open)-1]
	r.open = r.open[:len(r.open)-1]
	switch {
	case !closed.hasLabel:
		return nil
	case !closed.isObject:
		return r.markLabel()
	}
	r.output = append(r.output[:closed.start], closed.placeholder...)
	r.copied = r.offset()
	return nil
}

func (r *jsonRewriter) redactNextValue() error {
	start := r.offset()
	if err := r.decoder.Decode(new(json.RawMessage)); err != nil {
		return errNotRedactable
	}
	r.replace(start, redactedJSON)
	return nil
}

func (r *jsonRewriter) redactString(start int, text string) error {
	// A string can be JSON itself, as the arguments of a tool call are.
	trimmed := strings.TrimLeft(text, " \t\r\n")
	if strings.HasPrefix(trimmed, "{") || strings.HasPrefix(trimmed, "[") {
		if redacted, ok := redactJSON(r.names, []byte(text)); ok {
			if string(redacted) != text {
				r.replace(start, quoteJSON(string(redacted)))
			}
			return nil
		}
	}

	switch {
	case !r.names.mayOccurIn(text):
		r.noteRole(text)
		return nil
	case len(text) <= maxLabelBytes:
		return r.markLabel()
	}
	r.replace(start, redactedJSON)
	return nil
}

func (r *jsonRewriter) noteRole(value string) {
	if placeholder, isMessage := messagePlaceholders[[2]string{r.key, value}]; isMessage && len(r.open) > 0 {
		r.open[len(r.open)-1].placeholder = placeholder
	}
}

func (r *jsonRewriter) markLabel() error {
	if len(r.open) == 0 {
		return errNotRedactable
	}
	r.open[len(r.open)-1].hasLabel = true
	return nil
}

// replace replaces the value that was just consumed. start is the end of the token before it.
func (r *jsonRewriter) replace(start int, replacement string) {
	r.copyUpTo(len(r.input) - len(bytes.TrimLeft(r.input[start:], " \t\r\n:,")))
	r.output = append(r.output, replacement...)
	r.copied = r.offset()
}

func (r *jsonRewriter) copyUpTo(end int) {
	r.output = append(r.output, r.input[r.copied:end]...)
	r.copied = end
}

// offset returns the end of the latest token.
func (r *jsonRewriter) offset() int {
	return int(r.decoder.InputOffset())
}

func quoteJSON(text string) string {
	var quoted strings.Builder
	encoder := json.NewEncoder(&quoted)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // A string can always be encoded.
	return strings.TrimSpace(quoted.String())
}
