/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/history"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// A test case beyond these limits is skipped, because Python's parsers fail on deep nesting and very long numbers.
const (
	maxEvalDepth       = 64
	maxEvalNumberBytes = 400
)

// evalCase is both a sample of Inspect AI and a test case of promptfoo. Each ignores the fields of the other, and both
// read the metadata. It omits the ID, because Inspect AI rejects duplicates, and senders can repeat our IDs.
type evalCase struct {
	// Input and Target are for Inspect AI.
	Input  []inspectMessage `json:"input"`
	Target string           `json:"target"`
	// Vars and Options are for promptfoo.
	Vars    promptfooVars `json:"vars"`
	Options struct {
		// Passthrough is added to the request. Unlike the option "tools", it is not rendered as a template.
		Passthrough map[string]any `json:"passthrough"`
	} `json:"options"`
	Metadata evalMetadata `json:"metadata"`
}

type inspectMessage struct {
	Role       string        `json:"role"`
	Content    string        `json:"content"`
	ToolCalls  []inspectCall `json:"tool_calls,omitempty"`
	ToolCallID string        `json:"tool_call_id,omitempty"`
	Function   string        `json:"function,omitempty"`
}

type inspectCall struct {
	ID        string          `json:"id"`
	Function  string          `json:"function"`
	Arguments json.RawMessage `json:"arguments"`
}

// promptfooVars holds a test's variables. The answer is nested, as promptfoo renders top-level strings as templates.
type promptfooVars struct {
	// Prompt is JSON in a string: the messages in OpenAI's form, without template syntax.
	Prompt   string `json:"prompt"`
	Recorded struct {
		Answer string `json:"answer"`
	} `json:"recorded"`
}

type evalMetadata struct {
	Tools    []lineTool                 `json:"tools"`
	Settings map[string]json.RawMessage `json:"settings"`
	// ToolCalls are the calls in the recorded answer.
	ToolCalls []inspectCall `json:"tool_calls"`
	// Problem says why the recorded answer is incomplete or missing. It is usually empty.
	Problem string        `json:"problem"`
	Scores  []table.Score `json:"scores"`
	chatSource
}

// WriteEvals writes a line of JSON for each exchange, newest first: the request with its history as the input, and the
// first choice as the target. Unlike in [Exporter.WriteChats], an answer that failed or was cut off is not skipped,
// because it is the kind of answer that a test case is made for.
func (e *Exporter) WriteEvals(ctx context.Context, out io.Writer) (*Summary, error) {
	summary := &Summary{}
	var changedCases int
	exchanges := e.read(ctx, table.Query{Filter: e.Filter, WithScores: true}, summary)
	for x, err := range history.NewResolver(ctx, e.Querier).ResolveNewestFirst(ctx, exchanges) {
		if err != nil {
			return nil, err
		}
		d, reason := readDialogue(x, checkOperation)
		if reason != "" {
			summary.skip(reason, 1)
			continue
		}
		line, err := encodeEvalCase(x, d)
		if err != nil {
			return nil, fmt.Errorf("encode test case: %w", err)
		}
		safeLine, isLoadable := disarmReferences(line)
		if !isLoadable {
			summary.skip(reasonsByInexactness[llm.Unreadable], 1)
			continue
		}
		if safeLine != line {
			changedCases++
		}
		if _, err := io.WriteString(out, safeLine+"\n"); err != nil {
			return nil, fmt.Errorf("write test case: %w", err)
		}
		if x.Redacted && table.HasPlaceholder(line) {
			summary.Placeholders++
		}
		summary.Records++
		summary.Exchanges++
	}
	summary.notePlaceholders("test case")
	if changedCases > 0 {
		const note = "In %s, a space was put before file:// or $ref, so that promptfoo does not load what it names"
		summary.Notes = append(summary.Notes, fmt.Sprintf(note, strutil.Count(changedCases, "test case")))
	}
	return summary, nil
}

func encodeEvalCase(x *table.Exchange, d *dialogue) (string, error) {
	recorded := d.answers[0]
	if reason := checkResponse(x); reason != "" {
		recorded.skipReason = reason
	}
	c := evalCase{
		Target: recorded.evalTarget(),
		Metadata: evalMetadata{
			Tools:      newLineTools(d.tools),
			Settings:   d.settings,
			ToolCalls:  newInspectCalls(recorded.message.ToolCalls),
			Problem:    recorded.skipReason,
			Scores:     append([]table.Score{}, d.scores...),
			chatSource: d.source,
		},
	}
	c.Vars.Recorded.Answer = c.Target

	// promptfoo sends chat completions, so pass settings through only if they were recorded from that API.
	c.Options.Passthrough = make(map[string]any)
	if x.Decoder().Protocol() == payload.ProtocolOpenAIChat {
		for name, value := range d.settings {
			c.Options.Passthrough[name] = value
		}
	}
	if len(d.tools) > 0 {
		c.Options.Passthrough["tools"] = c.Metadata.Tools
	}

	messages := d.evalMessages()
	for _, message := range messages {
		c.Input = append(c.Input, newInspectMessage(message))
	}
	var err error
	if c.Vars.Prompt, err = encodePrompt(messages); err != nil {
		return "", err
	}
	return strutil.JSON(c)
}

// evalTarget returns the expected output of a test case: the answer's text, or else a line such as find({"order":17})
// for each tool call, or else the reason why there is no answer. It is never blank, because any output would pass a
// "contains" or "ends with" check against an empty string.
func (a answer) evalTarget() string {
	if strings.TrimSpace(a.message.Content) != "" {
		return a.message.Content
	}
	var calls []string
	for _, call := range a.message.ToolCalls {
		calls = append(calls, fmt.Sprintf("%s(%s)", call.Function.Name, call.Function.Arguments))
	}
	return cmp.Or(strings.Join(calls, "\n"), "(no recorded answer: "+a.skipReason+")")
}

// evalMessages returns the system prompt and history. Each tool call gets an ID, which Inspect AI and promptfoo need.
func (d *dialogue) evalMessages() []lineMessage {
	var messages []lineMessage
	instructions, turns := d.splitInstructions()
	if instructions != "" || len(turns) == 0 {
		messages = append(messages, lineMessage{Role: llm.RoleSystem, Content: instructions})
	}
	messages = append(messages, turns...)
	pairResults(messages)

	// A result that fits no call needs an ID too, and gets the latest call's ID.
	var defaultID string
	for i := range messages {
		message := &messages[i]
		for _, call := range message.ToolCalls {
			defaultID = call.ID
		}
		if message.Role == llm.RoleTool {
			message.ToolCallID = cmp.Or(message.ToolCallID, defaultID)
		}
	}
	return messages
}

func newInspectMessage(message lineMessage) inspectMessage {
	converted := inspectMessage{Role: message.Role, Content: message.Content, ToolCalls: newInspectCalls(message.ToolCalls)}
	if message.Role == llm.RoleTool {
		converted.ToolCallID, converted.Function = message.ToolCallID, message.Name
	}
	return converted
}

func newInspectCalls(calls []lineCall) []inspectCall {
	converted := make([]inspectCall, len(calls))
	for i, call := range calls {
		converted[i] = inspectCall{ID: call.ID, Function: call.Function.Name, Arguments: call.Function.Arguments}
	}
	return converted
}

// templateEscaper rewrites compact JSON so that it has the same value, and no delimiter that Nunjucks acts on. These
// pairs can only occur within a string.
var templateEscaper = strings.NewReplacer(`{{`, `{\u007b`, `{%`, `{\u0025`, `{#`, `{\u0023`, `#}`, `\u0023}`)

// encodePrompt encodes the messages in the format of OpenAI's chat completions.
func encodePrompt(messages []lineMessage) (string, error) {
	converted := make([]lineMessage, len(messages))
	for i, message := range messages {
		converted[i] = lineMessage{Role: message.Role, Content: message.Content, ToolCallID: message.ToolCallID}
		for _, call := range message.ToolCalls {
			arguments, err := strutil.JSON(string(call.Function.Arguments))
			if err != nil {
				return "", err
			}
			call.Function.Arguments = json.RawMessage(arguments)
			converted[i].ToolCalls = append(converted[i].ToolCalls, call)
		}
	}
	text, err := strutil.JSON(converted)
	return templateEscaper.Replace(text), err
}

// disarmReferences keeps promptfoo from loading files that a test case names. It puts a space before each value such as
// "file://a", and before each key "$ref" that names another document, because promptfoo offers no way to quote them.
// isLoadable is false if the line exceeds maxEvalDepth or maxEvalNumberBytes.
func disarmReferences(line string) (disarmed string, isLoadable bool) {
	var out strings.Builder
	copied := 0
	insertSpace := func(text gjson.Result) {
		out.WriteString(line[copied:text.Index] + `" `)
		copied = text.Index + len(`"`)
	}
	var visit func(value gjson.Result, depth int) bool
	visit = func(value gjson.Result, depth int) bool {
		if strings.HasPrefix(value.Str, "file://") {
			insertSpace(value)
		}
		if value.Type != gjson.JSON {
			return value.Type != gjson.Number || len(value.Raw) <= maxEvalNumberBytes
		}
		for key, element := range value.ForEach {
			if key.Str == "$ref" && element.Type == gjson.String && !strings.HasPrefix(element.Str, "#") {
				insertSpace(key)
			}
			if depth == maxEvalDepth || !visit(element, depth+1) {
				return false
			}
		}
		return true
	}
	isLoadable = visit(gjson.Parse(line), 0)
	return out.String() + line[copied:], isLoadable
}
