/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// RedactedValue is the string that replaces a redacted value.
const RedactedValue = "***"

// Decoder returns the decoder for the protocol of the exchange, which may consist of one event.
func (x *Exchange) Decoder() payload.Decoder {
	request := payload.Request{Method: x.Method, Path: x.Path, Body: x.RequestBody()}
	if method := x.Metadata["mcpmethod"]; method != "" {
		request.Header = http.Header{"Mcp-Method": {method}}
	}
	decoder := payload.Detect(request)
	if len(request.Body.Data) == 0 && decoder.Family() == payload.FamilyGeneric {
		return decoder.ForResponse(x.ResponseBody())
	}
	return decoder
}

// RequestBody returns a copy of the request body, whichever column holds it.
func (x *Exchange) RequestBody() payload.Body {
	return newPayloadBody(x.RequestType, x.RequestJSONBytes, x.Request, x.RequestBinary)
}

// ResponseBody returns a copy of the response body, whichever column holds it.
func (x *Exchange) ResponseBody() payload.Body {
	return newPayloadBody(x.ResponseType, x.ResponseJSONBytes, x.Response, x.ResponseBinary)
}

func newPayloadBody(contentType string, jsonBytes *int64, text string, binary []byte) payload.Body {
	body := payload.Body{ContentType: contentType, Data: append([]byte(text), binary...)}
	if jsonBytes != nil {
		body.JSONBytes = *jsonBytes
	}
	return body
}

// SetResponseBody stores a body as text or as binary. ResponseJSONBytes must be set before.
func (x *Exchange) SetResponseBody(data []byte) {
	x.Response, x.ResponseBinary = textOrBinary(data, x.ResponseJSONBytes)
}

// SetRequestBody stores a body as text or as binary. RequestJSONBytes must be set before.
func (x *Exchange) SetRequestBody(data []byte) {
	x.Request, x.RequestBinary = textOrBinary(data, x.RequestJSONBytes)
}

// textOrBinary returns data in one of two forms. Binary tensors are never text, although they can be valid UTF-8.
func textOrBinary(data []byte, jsonBytes *int64) (text string, binary []byte) {
	if jsonBytes != nil && hasBinaryTensors(data, *jsonBytes) || !utf8.Valid(data) {
		return "", data
	}
	return string(data), nil
}

// hasBinaryTensors reports whether binary data follows the first jsonBytes. That length is the sender's claim.
func hasBinaryTensors(data []byte, jsonBytes int64) bool {
	return jsonBytes > 0 && jsonBytes < int64(len(data)) && json.Valid(data[:jsonBytes])
}

// DecodeBodies sets the columns that derive from the bodies. Call it after redaction.
func (x *Exchange) DecodeBodies() {
	decoder := x.Decoder()
	x.SearchText = ""
	x.decodeRequest(decoder)
	x.decodeResponse(decoder)
}

// DecodeRequestBody sets the columns that derive from the request body, and adds to SearchText.
func (x *Exchange) DecodeRequestBody() payload.Payload {
	return x.decodeRequest(x.Decoder())
}

// DecodeResponseBody sets the columns that derive from the response body, and adds to SearchText.
func (x *Exchange) DecodeResponseBody() payload.Payload {
	return x.decodeResponse(x.Decoder())
}

// HasBinaryTensors reports whether binary data follows the JSON of a body.
func HasBinaryTensors(body payload.Body) bool {
	return hasBinaryTensors(body.Data, body.JSONBytes)
}

func (x *Exchange) decodeRequest(decoder payload.Decoder) payload.Payload {
	body := x.RequestBody()
	request := decoder.DecodeRequest(body)
	x.Input = request.Input()
	x.fillIdentity(request.Identity)
	x.addSearchText(request.SearchText, body, x.Input)
	if decoder.Family() == payload.FamilyPredictive {
		x.Model = cmp.Or(x.Model, request.RequestModel)
	}
	return request
}

func (x *Exchange) decodeResponse(decoder payload.Decoder) payload.Payload {
	body := x.ResponseBody()
	var response payload.Payload
	if len(body.Data) > 0 {
		response = decoder.DecodeResponse(body)
	}
	x.Output = response.Output()
	x.Reasoning = response.Reasoning()
	x.ResponseID = response.ResponseID
	x.fillIdentity(response.Identity)
	x.addSearchText(response.SearchText, body, x.Output)
	if response.Protocol == payload.ProtocolOpenInference {
		x.Model = cmp.Or(response.ResponseModel, x.Model)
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

// addSearchText adds the strings of a body that a search could miss, unless its readable form has them.
func (x *Exchange) addSearchText(decoded string, body payload.Body, readable string) {
	lines := []string{x.SearchText}
	if decoded != readable {
		lines = append(lines, decoded)
	}
	if hasBinaryTensors(body.Data, body.JSONBytes) {
		// The JSON before binary tensors can have parameters and other tensors.
		lines = append(lines, strings.ToValidUTF8(string(body.Data[:body.JSONBytes]), ""))
	}
	if bytes.Contains(body.Data, []byte(`"parts"`)) {
		for _, split := range payload.SplitTexts(body.Data) {
			if split.Text != readable {
				lines = append(lines, strings.ToValidUTF8(split.Text, ""))
			}
		}
	}
	x.SearchText = joinLines(lines...)
}

// joinLines joins the strings that are not empty.
func joinLines(lines ...string) string {
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool { return line == "" }), "\n")
}
