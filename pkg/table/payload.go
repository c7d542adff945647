/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"
	"unsafe"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/table/search"
)

// RedactedValue is the string that replaces a redacted value.
const RedactedValue = payload.Mask

// Decoder returns the decoder for the protocol of the exchange, which may consist of one event.
func (x *Exchange) Decoder() payload.Decoder {
	return x.detect(x.RequestBody()).ForResponse(x.ResponseBody())
}

func (x *Exchange) detect(body payload.Body) payload.Decoder {
	request := payload.Request{Method: x.Method, Path: x.Path, Body: body}
	if method := x.Metadata["mcpmethod"]; method != "" {
		request.Header = map[string][]string{"Mcp-Method": {method}}
	}
	return payload.Detect(request)
}

// ReconcileBodies repairs a row whose events were decoded one by one, if the response has changed the meaning of the
// request or the other way round. See [payload.Decoder.ForResponse].
func (x *Exchange) ReconcileBodies() {
	request, response := x.RequestBody(), x.ResponseBody()
	byPath := payload.ForPath(x.Path)
	if !byPath.IsTentative() || len(request.Data) == 0 || len(response.Data) == 0 {
		return
	}
	byRequest := x.detect(request)
	joint := byRequest.ForResponse(response)
	isLLM := joint.Family() == payload.FamilyLLM
	agrees := func(d payload.Decoder) bool {
		return d.Operation() == joint.Operation() && (d.Family() == payload.FamilyLLM) == isLLM
	}
	if agrees(byRequest) && agrees(byPath.ForResponse(response)) {
		return
	}

	x.DecodeBodies()
	if isLLM && x.RequestModel == "" {
		x.RequestModel = joint.RequestMetadata(request).RequestModel
		x.Model = cmp.Or(x.Model, x.RequestModel)
	}
	if joint.Operation() != payload.OperationChat {
		x.ConversationID = ""
	}
}

// RequestBody returns the request body, whichever column holds it. Its Data is not a copy, and must not be modified.
func (x *Exchange) RequestBody() payload.Body {
	return joinBody(x.RequestType, x.RequestJSONBytes, x.Request, x.RequestBinary)
}

// ResponseBody returns the response body, whichever column holds it. Its Data is not a copy, and must not be modified.
func (x *Exchange) ResponseBody() payload.Body {
	return joinBody(x.ResponseType, x.ResponseJSONBytes, x.Response, x.ResponseBinary)
}

// MayHaveEchoedRequest reports whether the request event may be an echo: a subscriber's reply that repeats the
// attributes of an event without its data. An echo looks like an empty body, which is expected only of a GET.
func (x *Exchange) MayHaveEchoedRequest() bool {
	return x.RequestBytes != nil && *x.RequestBytes == 0 && x.Method != "GET"
}

// MayHaveEchoedResponse is MayHaveEchoedRequest for the response or failure event.
func (x *Exchange) MayHaveEchoedResponse() bool {
	return x.ResponseBytes != nil && *x.ResponseBytes == 0
}

// SetRequestBody stores a body as text or as binary. RequestJSONBytes must be set before. The exchange takes ownership
// of data, which must not be modified afterwards.
func (x *Exchange) SetRequestBody(data []byte) {
	x.Request, x.RequestBinary = splitBody(data, x.RequestJSONBytes)
}

// SetResponseBody is SetRequestBody for the response. ResponseJSONBytes must be set before.
func (x *Exchange) SetResponseBody(data []byte) {
	x.Response, x.ResponseBinary = splitBody(data, x.ResponseJSONBytes)
}

// joinBody is the inverse of splitBody.
func joinBody(contentType string, jsonBytes *int64, text string, binary []byte) payload.Body {
	body := payload.Body{ContentType: contentType, Data: binary}
	if text != "" {
		body.Data = unsafe.Slice(unsafe.StringData(text), len(text))
	}
	if jsonBytes != nil {
		body.JSONBytes = *jsonBytes
	}
	return body
}

// splitBody returns data in one of two forms. Binary tensors are never text, although they can be valid UTF-8.
func splitBody(data []byte, jsonBytes *int64) (text string, binary []byte) {
	if len(data) == 0 {
		return "", nil
	}
	hasTensors := jsonBytes != nil && HasBinaryTensors(payload.Body{Data: data, JSONBytes: *jsonBytes})
	if hasTensors || !utf8.Valid(data) {
		return "", data
	}
	return unsafe.String(&data[0], len(data)), nil
}

// HasBinaryTensors reports whether binary data follows the JSON of a body. It checks JSONBytes, which is the sender's
// claim.
func HasBinaryTensors(body payload.Body) bool {
	return body.JSONBytes > 0 && body.JSONBytes < int64(len(body.Data)) && json.Valid(body.Data[:body.JSONBytes])
}

// DecodeBodies sets the columns that derive from the bodies. Call it after redaction.
func (x *Exchange) DecodeBodies() {
	x.SearchText = ""
	x.DecodeRequestBody()
	x.DecodeResponseBody()
}

// DecodeRequestBody sets the columns that derive from the request body, and adds to SearchText. It returns the request
// as [payload.Decoder.Brief] decodes it.
func (x *Exchange) DecodeRequestBody() payload.Payload {
	decoder := x.Decoder().Brief()
	body := x.RequestBody()
	request := decoder.DecodeRequest(body)

	x.Input = request.Input()
	x.fillIdentity(request.Identity)
	x.addSearchText(body, request.SearchText, x.Input)
	if decoder.Family() == payload.FamilyPredictive {
		x.Model = cmp.Or(x.Model, request.RequestModel)
	}
	return request
}

// DecodeResponseBody is DecodeRequestBody for the response.
func (x *Exchange) DecodeResponseBody() payload.Payload {
	body := x.ResponseBody()
	var response payload.Payload
	if len(body.Data) > 0 {
		response = x.Decoder().Brief().DecodeResponse(body)
	}

	x.Output = response.Output()
	x.Reasoning = response.Reasoning()
	x.ResponseID = response.ResponseID
	x.fillIdentity(response.Identity)
	x.addSearchText(body, response.SearchText, x.Output)
	if response.IsStream {
		// The frames can divide an escape.
		x.addSearchLines(search.Reveal(x.Output + "\n" + x.Reasoning))
	}
	if response.Protocol.Family() == payload.FamilyPredictive {
		inPath := payload.ForPath(x.Path).RequestMetadata(payload.Body{}).RequestModel
		x.Model = cmp.Or(x.Model, inPath, response.ResponseModel)
	}
	return response
}

// fillIdentity sets the identity columns that no attribute has set. The values are the client's claim, so they never
// become Metadata, which decides the team.
func (x *Exchange) fillIdentity(claimed payload.Identity) {
	if x.UserID == "" && claimed.User != RedactedValue {
		x.UserID = claimed.User
	}
	if x.SessionID == "" && claimed.Session != RedactedValue {
		x.SessionID = claimed.Session
	}
	if x.TraceID == "" {
		x.TraceID, x.SpanID = claimed.TraceID, claimed.SpanID
	}
}

// addSearchText adds the strings of an event that a search could miss, unless the readable form of its body has them.
// embedded has those that the decoder found in binary data.
func (x *Exchange) addSearchText(body payload.Body, embedded, readable string) {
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
	if HasBinaryTensors(body) {
		// The JSON before binary tensors can have parameters and other tensors.
		header := string(body.Data[:body.JSONBytes])
		lines = append(append(lines, header), search.Reveal(header)...)
	}
	x.addSearchLines(append(lines, search.Supplement(body.Data, readable)...))
}

// MaxSearchTextBytes bounds what one event adds to SearchText, which a crafted body could make five times as large as
// itself. What is cut off makes the row opaque: see rowfilter.Matcher.CountOpaqueBodies.
const MaxSearchTextBytes = MaxEventBytes

func (x *Exchange) addSearchLines(lines []string) {
	if x.SearchText != "" {
		lines = slices.Insert(lines, 0, x.SearchText)
	}
	size := -len("\n")
	for i := range lines {
		lines[i] = strings.ToValidUTF8(lines[i], "")
		if size += len("\n") + len(lines[i]); size > MaxSearchTextBytes {
			// The text must not end below the limit, by which it is recognized.
			lines[i] = strutil.Clip(lines[i], len(lines[i])-(size-MaxSearchTextBytes)+utf8.UTFMax)
			lines = lines[:i+1]
			break
		}
	}
	x.SearchText = strings.Join(lines, "\n")
}
