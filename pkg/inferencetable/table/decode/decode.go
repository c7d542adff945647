/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package decode derives the columns of a row from its bodies, such as input, output and search_text. Package contents
// parses the bodies. Redact them first, so that no derived column has a redacted value.
package decode

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmtext"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// Request sets the columns that derive from the request body, and adds to SearchText. It returns the request
// as [contents.BriefRequest] decodes it, or as [contents.RequestWithoutAnswers] does if x has a session.
func Request(x *table.Exchange) payload.Payload {
	decoder, decodeRequest := x.Decoder(), contents.BriefRequest
	if x.SessionID != "" {
		decodeRequest = contents.RequestWithoutAnswers // Only the linking of turns without a session reads the answers.
	}
	body := x.RequestBody()
	request := decodeRequest(decoder, body)

	x.Input = llmtext.Input(request)
	if x.RequestOmitted == table.OmittedHistory {
		x.Input = llmtext.Input(payload.Payload{Messages: contents.MessagesAfterOpening(decoder, body)})
	}
	x.CalledTools = joinCalledTools(nil, cmp.Or(x.Metadata[cloudevent.GenAITool], request.ToolName))
	fillIdentity(x, request.Identity)
	addSearchText(x, body, request.SearchText, x.Input)
	// The events of KServe's logger and of older sidecars have no attribute for a model outside the LLM APIs.
	isOnlyInBody := decoder.NamesModel && decoder.Family() != payload.FamilyLLM && !table.HasPlaceholder(request.RequestModel)
	if decoder.Family() == payload.FamilyPredictive || isOnlyInBody {
		x.Model = cmp.Or(x.Model, request.RequestModel)
	}
	x.Model = payload.ChooseModel(x.Model, x.Path, "") // The response supplies the model that answered.
	x.SanitizeShortColumns()
	return request
}

// Response sets the columns that derive from the response body, adds to SearchText, and returns the decoded body.
func Response(x *table.Exchange) payload.Payload {
	body := x.ResponseBody()
	var response payload.Payload
	if len(body.Data) > 0 {
		response = contents.Response(x.Decoder(), body)
	}

	x.Output = llmtext.Output(response)
	x.Reasoning = llmtext.Reasoning(response)
	x.CalledTools = cmp.Or(joinCalledTools(response.Messages, x.Metadata[cloudevent.GenAITool]), x.CalledTools)
	x.ResponseID = cmp.Or(response.ResponseID, x.ResponseID)
	if x.Redacted && table.HasPlaceholder(response.Session) {
		response.Session = ""
	}
	fillIdentity(x, response.Identity)
	addSearchText(x, body, response.SearchText, x.Output)
	if response.IsStream {
		// An escape sequence can be split across frames, so decode the joined output too.
		addSearchLines(x, search.Reveal(x.Output+"\n"+x.Reasoning))
	}
	if response.Protocol.Family() == payload.FamilyPredictive {
		x.Model = payload.ChooseModel(x.Model, x.Path, response.ResponseModel)
	}
	x.SanitizeShortColumns()
	return response
}

// joinCalledTools returns the sorted, comma-separated names of the tools that messages call, plus mcpTool. It skips a
// name that contains a comma, which would be read as two tools.
func joinCalledTools(messages []llm.Message, mcpTool string) string {
	names := []string{mcpTool}
	for _, message := range messages {
		for _, part := range message.Parts {
			if part.Kind == llm.PartToolCall {
				names = append(names, part.ToolName)
			}
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" || strings.Contains(name, ",") })
	slices.Sort(names)
	// Clone the result. Join returns a single name without a copy, which would keep the whole body in memory.
	return strings.Clone(strings.Join(slices.Compact(names), ","))
}

// Bodies sets the columns that derive from both bodies, and replaces SearchText.
func Bodies(x *table.Exchange) {
	x.SearchText = ""
	Request(x)
	Response(x)
}

// Reconcile repairs a row whose events were decoded separately, if the request and the response together reveal another
// protocol. See [payload.Decoder.ForResponse].
func Reconcile(x *table.Exchange) {
	request, response := x.RequestBody(), x.ResponseBody()
	byPath := payload.ForPath(x.Path)
	if !byPath.IsTentative() || len(request.Data) == 0 || len(response.Data) == 0 {
		return
	}
	byRequest := x.RequestDecoder()
	joint := byRequest.ForResponse(response)
	isLLM := joint.Family() == payload.FamilyLLM
	agrees := func(d payload.Decoder) bool {
		return d.Operation() == joint.Operation() && (d.Family() == payload.FamilyLLM) == isLLM
	}
	if agrees(byRequest) && agrees(byPath.ForResponse(response)) {
		return
	}

	Bodies(x)
	if isLLM && x.Model == x.ResponseModel {
		x.Model = cmp.Or(joint.RequestMetadata(request).RequestModel, x.Model)
		x.SanitizeShortColumns()
	}
	if joint.Operation() != payload.OperationChat {
		x.ConversationID = ""
	}
}

// fillIdentity copies the user, session and trace IDs found in a body to the columns that are still empty. The IDs are
// unverified, so they never go into Metadata, which decides the team.
func fillIdentity(x *table.Exchange, claimed payload.Identity) {
	if x.UserID == "" && claimed.User != table.RedactedValue && !x.HasRedactedID(cloudevent.UserID) {
		x.UserID = claimed.User
	}
	if x.SessionID == "" && claimed.Session != table.RedactedValue && !x.HasRedactedID(cloudevent.SessionID) {
		x.SessionID = claimed.Session
	}
	if x.TraceID == "" {
		x.TraceID, x.SpanID = claimed.TraceID, claimed.SpanID
	}
}

// addSearchText adds the strings that a search of the raw body could miss, unless readable already contains them.
// embedded holds the strings that the decoder found in binary data.
func addSearchText(x *table.Exchange, body payload.Body, embedded, readable string) {
	var lines []string
	for _, value := range x.Metadata {
		lines = append(lines, search.Reveal(value)...)
	}
	slices.Sort(lines)
	for _, text := range []string{x.Path, x.Query, x.UserID, x.SessionID, embedded} {
		lines = append(lines, search.Reveal(text)...)
	}
	if embedded != "" && embedded != readable {
		lines = append(lines, embedded)
	}
	if body.HasBinaryTensors() {
		// Make the JSON before the binary tensors searchable too. It can contain parameters and further tensors.
		header := string(body.Data[:body.JSONBytes])
		lines = append(append(lines, header), search.Reveal(header)...)
	}
	if text := body.InUTF8().Data; !bytes.Equal(text, body.Data) {
		// A search reads a column without its content type, so it cannot know the charset.
		lines = append(append(lines, string(text)), search.Supplement(text, readable)...)
	}
	addSearchLines(x, append(lines, search.Supplement(body.Data, readable)...))
}

func addSearchLines(x *table.Exchange, lines []string) {
	if x.SearchText != "" {
		lines = slices.Insert(lines, 0, x.SearchText)
	}
	size := -len("\n")
	for i := range lines {
		lines[i] = strings.ToValidUTF8(lines[i], "")
		if size += len("\n") + len(lines[i]); size > table.MaxSearchTextBytes {
			// Leave the text just over MaxSearchTextBytes long. An erasure detects truncation by that length.
			lines[i] = strutil.Clip(lines[i], len(lines[i])-(size-table.MaxSearchTextBytes)+utf8.UTFMax)
			lines = lines[:i+1]
			break
		}
	}
	x.SearchText = strings.Join(lines, "\n")
}
