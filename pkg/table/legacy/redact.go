/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/payload"
)

const (
	// redactedValue is the string that replaces a redacted value.
	redactedValue = "***"
	redactedJSON  = `"` + redactedValue + `"`
)

// exchange redacts the credentials in an exchange, and the values of the mask's names. It does not update the columns
// that derive from the bodies.
func (m mask) exchange(x *Exchange) {
	redactCredentials(x)
	if len(m) == 0 {
		return
	}
	if m.mayBeIn(x.Query) {
		x.Query, x.QueryPartial, x.Redacted = "", true, true
	}
	decoder := x.Decoder() // Redaction can remove what identifies the protocol.
	m.redactRequest(x, decoder)
	m.redactResponse(x, decoder)
}

// redactCredentials replaces the values of the fields that an API defines as secrets. All other bytes are unchanged.
func redactCredentials(x *Exchange) {
	form := x.RequestBody().Data
	if spans := payload.FormCredentials(form); len(spans) > 0 {
		x.setRequestBody(payload.Replace(form, spans, redactedValue))
		x.Redacted = true
	}
	request := x.RequestBody()
	if spans := findCredentials(request); len(spans) > 0 {
		x.setRequestBody(payload.Replace(request.Data, spans, redactedJSON))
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
	if hasBinaryTensors(body.Data, body.JSONBytes) {
		return payload.Credentials(body.Data[:body.JSONBytes])
	}
	return payload.Credentials(body.Data)
}

func (m mask) redactRequest(x *Exchange, decoder payload.Decoder) {
	original := x.RequestBody().Data
	redacted, ok := m.redactBody(original)
	// The row then counts as redacted, so redactInputRepeats removes the history from the response too.
	if spans := decoder.EncodedHistory(redacted); len(spans) > 0 {
		redacted = payload.Replace(redacted, spans, redactedJSON)
	}
	switch {
	case !ok:
		x.setRequestBody(nil)
		x.RequestOmitted, x.RequestBytes, x.Redacted = omittedByMask, nil, true
	case !bytes.Equal(redacted, original):
		x.setRequestBody(redacted)
		x.Redacted = true
	}
}

func (m mask) redactResponse(x *Exchange, decoder payload.Decoder) {
	body := x.ResponseBody()
	if len(body.Data) == 0 {
		return
	}
	// Only the merged form shows what the fragments in a stream say. It replaces the stream if it has to be redacted.
	merged, err := decoder.Merge(body)
	isMerged := err == nil
	if isMerged {
		if redacted, ok := m.redactBody(merged); !ok || !bytes.Equal(redacted, merged) {
			x.ResponseType = "application/json"
			storeRedactedResponse(x, decoder, redacted, ok)
			return
		}
	}
	if !isMerged && m.mayBeInFragments(decoder, body) {
		storeRedactedResponse(x, decoder, nil, false)
		return
	}
	if redacted, ok := m.redactBody(body.Data); !ok || !bytes.Equal(redacted, body.Data) {
		storeRedactedResponse(x, decoder, redacted, ok)
	}
}

// storeRedactedResponse stores a response from which something was redacted, or omits it unless isRedactable is set.
func storeRedactedResponse(x *Exchange, decoder payload.Decoder, redacted []byte, isRedactable bool) {
	x.Redacted = true
	if !isRedactable {
		x.SetResponseBody(nil)
		x.ResponseOmitted, x.ResponseBytes = omittedByMask, nil
		return
	}
	x.SetResponseBody(payload.Replace(redacted, decoder.OutputRepeats(redacted), redactedJSON))
}

// mayBeInFragments reports whether a response has several frames whose joined strings mention a name. The value may
// then be in any frame, so redacting each frame is not enough.
func (m mask) mayBeInFragments(decoder payload.Decoder, body payload.Body) bool {
	response := decoder.DecodeResponse(body)
	isSingleDocument := !response.IsStream && json.Valid(body.Data)
	hasWholeMessages := response.Protocol == payload.ProtocolMCP
	if isSingleDocument || hasWholeMessages {
		return false
	}
	return m.mayBeIn(payload.JoinFrames(body.Data)) || response.IsStream && m.mayBeIn(response.Output())
}

// redactBody returns a body without the values of the names. It returns false if the body has to be omitted.
func (m mask) redactBody(body []byte) ([]byte, bool) {
	var spans []payload.Span
	for _, split := range payload.SplitTexts(body) {
		if m.mayBeIn(split.Text) {
			spans = append(spans, split.Spans...)
		}
	}
	if len(spans) > 0 {
		slices.SortFunc(spans, func(a, b payload.Span) int { return cmp.Compare(a.Start, b.Start) })
		body = payload.Replace(body, spans, redactedJSON)
	}
	return m.body(body)
}

// redactInputRepeats removes the values in which a response repeats its request, such as token IDs, unless the request
// is known to have had nothing to redact. It needs both events, so it runs when they become a row.
func (m mask) redactInputRepeats(x *Exchange) {
	isRequestClean := x.RequestBytes != nil && !x.Redacted
	if len(m) == 0 || isRequestClean {
		return
	}
	response := x.ResponseBody().Data
	if spans := x.Decoder().InputRepeats(response); len(spans) > 0 {
		x.SetResponseBody(payload.Replace(response, spans, redactedJSON))
		x.Redacted = true
		x.ReadTexts()
	}
}
