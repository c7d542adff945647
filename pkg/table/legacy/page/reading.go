/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page

import (
	"html/template"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// said is a text of a conversation.
type said struct {
	Role, Text string
	// HTML is the text as Markdown, if it is short enough for that.
	HTML template.HTML
}

// reading is what an exchange with a language model says.
type reading struct {
	Question, Answer, Reasoning said
	// Title is that of the answer, and Broken says what is wrong with it.
	Title, Broken string
	// Cut says that the texts are too long for a page, so it has their beginning.
	Cut bool
	// Earlier are the messages before the answer, but for the question if it is the last one.
	Earlier    []said
	Parameters []payload.Parameter
	Tools      []payload.Tool
}

// read returns nil for an exchange with any other model.
func read(x *table.Exchange) *reading {
	request := x.Decoder().DecodeRequest(x.RequestBody())
	messages := request.Messages
	if len(messages) == 0 {
		return nil
	}
	r := &reading{Question: said{Text: x.Input}, Title: "Answer", Answer: said{Text: x.Output}, Reasoning: said{Text: x.Reasoning}}
	switch outcome := outcomeOf(x); {
	case outcome.Class == "bad" && x.Status/100 == 2:
		r.Broken = outcome.Title
	case outcome.Class == "bad":
		r.Title = "Error"
	}
	if last := len(messages) - 1; messages[last].Text() == x.Input {
		messages = messages[:last]
	}
	for _, message := range messages {
		if message.Role != "tools" { // The page has a list of them.
			r.Earlier = append(r.Earlier, said{Role: message.Role, Text: message.Text()})
		}
	}
	for _, parameter := range request.Parameters {
		parameter.Value = truncateValue(parameter.Value)
		r.Parameters = append(r.Parameters, parameter)
	}
	r.Tools = request.Tools
	r.shorten()
	return r
}

// shorten leaves the texts for which a page has room: the answer first.
func (r *reading) shorten() {
	left := room(maxShown)
	texts := []*said{&r.Answer, &r.Question, &r.Reasoning}
	for i := range r.Earlier {
		texts = append(texts, &r.Earlier[i])
	}
	for _, t := range texts {
		r.Cut = r.Cut || len(t.Text) > int(left)
		t.Text = left.take(t.Text)
	}
}

// render renders the texts as Markdown, as far as there is room for it: the answer first.
func (r *reading) render() {
	left := maxMarkdown
	r.Answer.HTML, r.Question.HTML = rendered(r.Answer.Text, &left), rendered(r.Question.Text, &left)
	r.Reasoning.HTML = rendered(r.Reasoning.Text, &left)
	for i := range r.Earlier {
		r.Earlier[i].HTML = rendered(r.Earlier[i].Text, &left)
	}
}

// faultOf returns the message of an error, whose JSON is hard to read: a stack trace is one line there.
func faultOf(x *table.Exchange) string {
	if x.Failed == nil || !*x.Failed {
		return ""
	}
	message := payload.ErrorMessage([]byte(x.Response))
	if message == x.Response {
		return "" // The page shows the body anyway.
	}
	left := room(maxShown)
	return left.take(message)
}

// truncateValue returns as much of a parameter's value as a list has room for.
func truncateValue(value string) string {
	const maxBytes = 100
	if len(value) > maxBytes {
		return strings.ToValidUTF8(value[:maxBytes], "") + "…"
	}
	return value
}
