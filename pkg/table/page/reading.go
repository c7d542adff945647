/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package page

import (
	"bytes"
	"cmp"
	"encoding/json"
	"html/template"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/llm"
	"github.com/sidenote-dev/sidenote/pkg/table"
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
	Parameters []parameter
	Tools      []tool
}

// parameter is one of a request, such as its temperature.
type parameter struct{ Name, Value string }

// tool is one that a model may call.
type tool struct{ Name, Description string }

// read returns nil for an exchange with any other model.
func read(x *table.Exchange) *reading {
	messages := x.Conversation()
	if len(messages) == 0 {
		return nil
	}
	if x.Output != "" {
		messages = messages[:len(messages)-1]
	}
	r := &reading{Question: said{Text: x.Input}, Title: "Answer", Answer: said{Text: x.Output}, Reasoning: said{Text: x.Reasoning}}
	switch outcome := outcomeOf(x); {
	case outcome.Class == "bad" && x.Status/100 == 2:
		r.Broken = outcome.Title
	case outcome.Class == "bad":
		r.Title = "Error"
	}
	if last := len(messages) - 1; messages[last].Text == x.Input {
		messages = messages[:last]
	}
	for _, message := range messages {
		if message.Role != "tools" { // The page has a list of them.
			r.Earlier = append(r.Earlier, said{Role: message.Role, Text: message.Text})
		}
	}
	r.Parameters, r.Tools = offered(x.Request)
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
	return llm.Answer("/chat/completions", []byte(x.Response)) // Servers of other models have errors in the same members.
}

// offered returns the parameters of a request, and the tools that it offers.
func offered(request string) (parameters []parameter, tools []tool) {
	var members map[string]json.RawMessage
	var offered []struct {
		tool
		Type     string
		Function tool
	}
	// What has another form is in the request itself.
	_ = json.Unmarshal([]byte(request), &members)
	_ = json.Unmarshal(members["tools"], &offered)
	for _, t := range offered {
		tools = append(tools, tool{cmp.Or(t.Function.Name, t.Name, t.Type), cmp.Or(t.Function.Description, t.Description)})
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		if !slices.Contains(texts, name) {
			parameters = append(parameters, parameter{name, brief(members[name])})
		}
	}
	return parameters, tools
}

// texts are the members of a request that the page shows elsewhere.
var texts = []string{"documents", "functions", "input", "instructions", "messages", "model", "prompt", "query", "system", "tools"}

// brief returns a value as a list has room for it.
func brief(value json.RawMessage) string {
	const most = 100
	var text string
	if json.Unmarshal(value, &text) != nil {
		var b bytes.Buffer
		_ = json.Compact(&b, value) // It comes from JSON.
		text = b.String()
	}
	if len(text) > most {
		text = strings.ToValidUTF8(text[:most], "") + "…"
	}
	return text
}
