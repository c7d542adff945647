/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// RedactHelp describes the flag that sets PipelineOptions.Redact.
const RedactHelp = "comma-separated JSON field `names` whose values are redacted in the inference table, such as " +
	"password,card_number. A string that mentions such a name is redacted entirely, and a non-JSON body that may " +
	"contain one is omitted"

const redactedJSON = `"` + table.RedactedValue + `"`

// redactor removes credentials, and the values of sensitive names, before anything is written to disk.
type redactor struct {
	names sensitiveNames
}

// redact redacts the query and the bodies of an exchange. It does not update the columns that derive from them.
func (r redactor) redact(x *table.Exchange) {
	query, request := x.Query, x.RequestBody().Data
	defer func() {
		x.RequestRedacted = x.RequestRedacted || x.Query != query || !bytes.Equal(x.RequestBody().Data, request)
	}()

	redactCredentials(x)
	if len(r.names) == 0 {
		return
	}
	if r.names.mayOccurIn(x.Query) {
		x.Query = ""
		x.QueryPartial = true
		x.Redacted = true
	}
	decoder := x.Decoder() // Redaction can remove what identifies the protocol.
	r.redactRequest(x, decoder)
	r.redactResponse(x, decoder)
}

// redactCredentials replaces the values of the fields that an API defines as secrets. All other bytes are unchanged.
func redactCredentials(x *table.Exchange) {
	form := x.RequestBody().Data
	if spans := payload.FormCredentials(form); len(spans) > 0 {
		x.SetRequestBody(payload.Replace(form, spans, table.RedactedValue))
		x.Redacted = true
	}
	request := x.RequestBody()
	if spans := findCredentials(request); len(spans) > 0 {
		x.SetRequestBody(payload.Replace(request.Data, spans, redactedJSON))
		x.Redacted = true
	}
	response := x.ResponseBody()
	if spans := findCredentials(response); len(spans) > 0 {
		x.SetResponseBody(payload.Replace(response.Data, spans, redactedJSON))
		x.Redacted = true
	}
}

// findCredentials skips binary tensors. They are the model's data, and each element is preceded by its length.
func findCredentials(body payload.Body) []payload.Span {
	if table.HasBinaryTensors(body) {
		return payload.Credentials(body.Data[:body.JSONBytes])
	}
	return payload.Credentials(body.Data)
}

func (r redactor) redactRequest(x *table.Exchange, decoder payload.Decoder) {
	original := x.RequestBody().Data
	redacted, ok := r.redactBody(original)
	if !ok {
		x.SetRequestBody(nil)
		x.RequestOmitted = table.OmittedRedaction
		x.RequestBytes = nil
		x.Redacted = true
		return
	}
	// The row then counts as redacted, so redactInputRepeats removes the history from the response too.
	if spans := decoder.EncodedHistory(redacted); len(spans) > 0 {
		redacted = payload.Replace(redacted, spans, redactedJSON)
	}
	if !bytes.Equal(redacted, original) {
		x.SetRequestBody(redacted)
		x.Redacted = true
	}
}

func (r redactor) redactResponse(x *table.Exchange, decoder payload.Decoder) {
	body := x.ResponseBody()
	if len(body.Data) == 0 {
		return
	}
	// Only the merged form shows what the fragments in a stream say. It replaces the stream if it has to be redacted.
	merged, err := decoder.Merge(body)
	isMerged := err == nil
	switch {
	case isMerged && r.replaceResponse(x, decoder, merged):
		x.ResponseType = "application/json"
	case !isMerged && r.mayOccurInFragments(decoder, body):
		omitResponse(x)
	default:
		r.replaceResponse(x, decoder, body.Data)
	}
}

// replaceResponse makes the redacted form of data the response. It returns false, and does nothing, if data has
// nothing to redact.
func (r redactor) replaceResponse(x *table.Exchange, decoder payload.Decoder, data []byte) bool {
	redacted, ok := r.redactBody(data)
	switch {
	case !ok:
		omitResponse(x)
	case bytes.Equal(redacted, data):
		return false
	default:
		x.SetResponseBody(payload.Replace(redacted, decoder.OutputRepeats(redacted), redactedJSON))
		x.Redacted = true
	}
	return true
}

func omitResponse(x *table.Exchange) {
	x.SetResponseBody(nil)
	x.ResponseOmitted = table.OmittedRedaction
	x.ResponseBytes = nil
	x.Redacted = true
}

// mayOccurInFragments reports whether a response has several frames whose joined strings mention a name. The value may
// then be in any frame, so redacting each frame is not enough.
func (r redactor) mayOccurInFragments(decoder payload.Decoder, body payload.Body) bool {
	response := decoder.DecodeResponse(body)
	isSingleDocument := !response.IsStream && json.Valid(body.Data)
	if isSingleDocument || response.Protocol.HasWholeFrames() {
		return false
	}
	if response.IsStream && r.names.mayOccurIn(response.Output()) {
		return true
	}
	return r.names.mayOccurIn(payload.JoinFrames(body.Data))
}

// redactBody redacts JSON, JSON lines or server-sent events, whatever the content type is. It returns false if the
// body has to be omitted.
func (r redactor) redactBody(body []byte) ([]byte, bool) {
	body = r.redactSplitTexts(body)
	if redacted, ok := redactJSON(r.names, body); ok {
		return redacted, true
	}
	return r.redactLines(body)
}

// redactSplitTexts replaces all parts of a text that mentions a name, because the value may be in any of them.
func (r redactor) redactSplitTexts(body []byte) []byte {
	var spans []payload.Span
	for _, split := range payload.SplitTexts(body) {
		if r.names.mayOccurIn(split.Text) {
			spans = append(spans, split.Spans...)
		}
	}
	if len(spans) == 0 {
		return body
	}
	slices.SortFunc(spans, func(a, b payload.Span) int { return cmp.Compare(a.Start, b.Start) })
	return payload.Replace(body, spans, redactedJSON)
}

// redactLines returns false if a line that is not JSON may mention a name.
func (r redactor) redactLines(body []byte) ([]byte, bool) {
	var output []byte
	for line := range bytes.Lines(body) {
		data := bytes.TrimLeft(bytes.TrimPrefix(line, []byte("data:")), " \t")
		output = append(output, line[:len(line)-len(data)]...)

		redacted, isJSON := redactJSON(r.names, data)
		switch {
		case isJSON:
			output = append(output, redacted...)
		case r.names.mayOccurIn(string(data)):
			return nil, false
		default:
			output = append(output, data...)
		}
	}
	return output, true
}

// redactInputRepeats removes the values in which a response repeats its request, such as token IDs, unless the request
// is known to have had nothing to redact. It needs both events, and reports whether it changed the response.
func (r redactor) redactInputRepeats(x *table.Exchange) bool {
	isRequestClean := x.RequestBytes != nil && !x.Redacted
	if len(r.names) == 0 || isRequestClean {
		return false
	}
	response := x.ResponseBody().Data
	spans := x.Decoder().InputRepeats(response)
	if len(spans) == 0 {
		return false
	}
	x.SetResponseBody(payload.Replace(response, spans, redactedJSON))
	x.Redacted = true
	return true
}
