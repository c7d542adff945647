/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"regexp"
	"unicode/utf8"
	"unsafe"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// Decoder detects the exchange's protocol and returns its decoder. The request or the response may be missing.
func (x *Exchange) Decoder() payload.Decoder {
	return x.RequestDecoder().ForResponse(x.ResponseBody())
}

// RequestDecoder returns the decoder for the protocol that it detects from the request alone.
func (x *Exchange) RequestDecoder() payload.Decoder {
	request := payload.Request{Method: x.Method, Path: x.Path, Body: x.RequestBody()}
	if method := x.Metadata[cloudevent.MCPMethod]; method != "" {
		request.Header = map[string][]string{"Mcp-Method": {method}}
	}
	return payload.Detect(request)
}

// Call returns what a bill needs to know of the exchange, before [payload.Call.ReadResponse].
func (x *Exchange) Call() payload.Call {
	return payload.Call{
		Method: x.Method, Path: x.Path, Model: x.Model, RequestDecoder: x.RequestDecoder,
		IsForm: x.RequestBody().IsForm(), LacksRequest: !x.HasWholeRequest(),
		Status: x.Status, ResponseModel: x.ResponseModel, ResponseID: x.ResponseID,
		FinishReasons: x.FinishReason, ErrorType: x.ErrorType,
		InputTokens: *cmp.Or(x.InputTokens, new(int64)), OutputTokens: *cmp.Or(x.OutputTokens, new(int64)),
		HasFailed: x.HasFailed(), HasOutput: x.FirstTokenMS != nil, IsUnsplit: x.Unsplit != "",
	}
}

// NamesLLM is [payload.Call.NamesLLM].
func (x *Exchange) NamesLLM() bool {
	return new(x.Call()).NamesLLM()
}

// RequestBody returns the request body, whichever column holds it. Its Data is not a copy, and must not be modified.
func (x *Exchange) RequestBody() payload.Body {
	return joinBody(x.RequestType, x.RequestJSONBytes, x.Request, x.RequestBinary)
}

// ResponseBody returns the response body, whichever column holds it. Its Data is not a copy, and must not be modified.
func (x *Exchange) ResponseBody() payload.Body {
	return joinBody(x.ResponseType, x.ResponseJSONBytes, x.Response, x.ResponseBinary)
}

// HasWholeRequest reports whether the request event has arrived, and nothing of its body is omitted.
func (x *Exchange) HasWholeRequest() bool {
	return x.RequestBytes != nil && x.RequestOmitted == ""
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

// WithExpiredBodies returns a copy of x without its bodies and texts, as body retention leaves it. Each removed body is
// marked as [OmittedExpired], and its recorded size stays.
func (x *Exchange) WithExpiredBodies() *Exchange {
	kept := ShortColumns.Apply(x)
	if len(x.RequestBody().Data) > 0 || x.Input != "" {
		kept.RequestOmitted = OmittedExpired
	}
	if len(x.ResponseBody().Data) > 0 || x.Output != "" {
		kept.ResponseOmitted = OmittedExpired
	}
	return kept
}

// HasExpiredBody reports whether the body retention has removed a body of the exchange.
func (x *Exchange) HasExpiredBody() bool {
	return x.RequestOmitted == OmittedExpired || x.ResponseOmitted == OmittedExpired
}

// joinBody builds a body from whichever of the text and binary columns is set, without copying the data.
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

// splitBody returns data as either text or binary. Binary tensors are never text, even if they are valid UTF-8.
func splitBody(data []byte, jsonBytes *int64) (text string, binary []byte) {
	if len(data) == 0 {
		return "", nil
	}
	hasTensors := jsonBytes != nil && payload.Body{Data: data, JSONBytes: *jsonBytes}.HasBinaryTensors()
	if hasTensors || !utf8.Valid(data) {
		return "", data
	}
	return unsafe.String(&data[0], len(data)), nil
}

// NamedError returns ErrorType, or "" if it is the placeholder for errors without a type.
func (x *Exchange) NamedError() string {
	if x.ErrorType == payload.ErrorTypeOther {
		return ""
	}
	return x.ErrorType
}

// RedactedValue is the string that replaces a redacted value.
const RedactedValue = payload.Mask

// placeholder matches what redaction leaves of a value: RedactedValue, or its type, as in <EMAIL_ADDRESS>. A client or
// a model can write the same, so it means something only in a row whose column redacted is true.
var placeholder = regexp.MustCompile(regexp.QuoteMeta(RedactedValue) + `|<\w+>`)

// HasPlaceholder reports whether a text of a redacted row contains a redaction placeholder.
func HasPlaceholder(text string) bool {
	return placeholder.MatchString(text)
}

// RedactedIDKey returns the key in Metadata that marks a row whose ID was redacted. attribute is userid or sessionid.
// The dot keeps the key distinct from all attributes. The value is "true" if the sidecar did it, and otherwise what the
// table's rules left of the ID.
func RedactedIDKey(attribute string) string {
	return "redacted." + attribute
}

// SetBodySession gives a row without a session the one from its body, of which redaction has left redacted. A
// placeholder would make all sessions one, so it only marks the row.
func (x *Exchange) SetBodySession(original, redacted string) {
	switch {
	case x.SessionID != "", redacted == "", redacted == RedactedValue:
	case redacted == original:
		x.SessionID = original
	default:
		if x.Metadata == nil {
			x.Metadata = map[string]string{}
		}
		x.Metadata[RedactedIDKey(cloudevent.SessionID)], x.Redacted = redacted, true
	}
}

// HasRedactedID reports whether the ID for the attribute userid or sessionid was redacted, so that a body can have only
// a placeholder for it.
func (x *Exchange) HasRedactedID(attribute string) bool {
	return x.Redacted && x.Metadata[RedactedIDKey(attribute)] != ""
}

// SplitAtPlaceholders returns the parts of a redacted text that are still as they arrived. There is one more than there
// are placeholders, so some may be empty.
func SplitAtPlaceholders(text string) []string {
	return placeholder.Split(text, -1)
}
