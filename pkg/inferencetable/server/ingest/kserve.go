/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// These patterns match the secret headers to drop from the events of KServe's logger, which does not filter them. They
// extend the sidecar's defaults by common names of gateway keys, because this list is not configurable.
var (
	deniedHeaders      = append(metadata.DefaultDenylist(), "*-key", "*auth", "*signature*")
	deniedHeaderValues = metadata.DefaultDeniedValues()
)

// isFromKServeLogger reports whether KServe's own logger sent x. It is false for a sidecar that uses KServe's format.
func isFromKServeLogger(x *table.Exchange) bool {
	return x.AgentInstance == "" && x.Path == ""
}

// setKServeColumns derives the columns that a sidecar sends as attributes, but KServe's logger does not. Like a
// sidecar, it reads the bodies before redaction.
func setKServeColumns(event *table.Event, attributes attributes, pipeline *Pipeline) {
	x := &event.Exchange
	headers := parseLoggedHeaders(attributes.text(cloudevent.KServeMetadata))
	maps.DeleteFunc(headers, pipeline.Redactor.IsSensitiveHeader)
	setHeaderColumns(x, headers, pipeline.teamBy)

	switch event.Kind {
	case table.KindRequest:
		if decoder := x.Decoder(); decoder.Family() == payload.FamilyLLM || x.RequestBody().IsForm() {
			x.Model = cmp.Or(x.Model, decoder.RequestMetadata(x.RequestBody()).RequestModel)
		}
	case table.KindResponse:
		// Derive failure from the status. With logAllResponses, errors are response events: kserve/kserve#6036.
		x.Failed = new(x.Status >= http.StatusMultipleChoices)
		x.ResponseType = correctResponseType(x.ResponseType, x.Response)
		setResponseMetadata(x)
	}
}

// parseLoggedHeaders parses the "metadata" attribute of KServe's logger, such as {"X-Tenant":["acme"]}, into values by
// canonical header name. It skips secrets, invalid values, and headers beyond metadata.MaxAttributes or
// metadata.MaxTotalBytes.
func parseLoggedHeaders(attribute string) map[string]string {
	var logged map[string][]string
	_ = json.Unmarshal([]byte(attribute), &logged) // Its lists of strings are kept even if it has other values.

	headers := map[string]string{}
	remainingBytes := metadata.MaxTotalBytes
	names := slices.Sorted(maps.Keys(logged))
	for _, name := range names[:min(len(names), metadata.MaxAttributes)] {
		value := strings.Join(logged[name], ", ")
		size := len(name) + len(value)
		isValid := metadata.ValidateHeader(name) == nil && value != "" && metadata.ValidateValue(value) == nil
		if !isValid || size > remainingBytes {
			continue
		}
		_, hasDeniedName := deniedHeaders.Match(name)
		_, hasDeniedValue := deniedHeaderValues.Match(value)
		if !hasDeniedName && !hasDeniedValue {
			headers[http.CanonicalHeaderKey(name)] = value
			remainingBytes -= size
		}
	}
	return headers
}

// setHeaderColumns stores known headers in their columns, and the others as metadata, such as header.x_tenant. Clients
// control headers, so a header must never decide the team. The dot keeps these keys distinct from all attributes, even
// if --team-by changes later.
func setHeaderColumns(x *table.Exchange, headers map[string]string, teamBy string) {
	for _, header := range metadata.SessionHeaders() {
		value := headers[header.Name]
		delete(headers, header.Name)
		if header.Attribute != cloudevent.ParentThreadID {
			x.SessionID = cmp.Or(x.SessionID, value)
		}
		if value != "" && header.Attribute != cloudevent.SessionID && header.Attribute != teamBy {
			x.Metadata[header.Attribute] = cmp.Or(x.Metadata[header.Attribute], value)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		value := headers[name]
		key := "header." + strings.ReplaceAll(strings.ToLower(name), "-", "_")
		_, isTaken := x.Metadata[key]
		switch {
		case name == "X-Request-Id" && metadata.IsValidClientID(value):
			x.RequestID = value
		case name == "X-Client-Request-Id" && metadata.IsValidClientID(value):
			x.ClientRequestID = value
		case name == metadata.DerivedFromHeader && metadata.IsValidEventID(value):
			x.DerivedFrom = value
		case name == "Traceparent" && metadata.IsValidTraceParent(value):
			x.TraceID, x.SpanID = contents.ParseTraceParent(value)
		case key != teamBy && !isTaken:
			x.Metadata[key] = value
		}
	}
}

// correctResponseType returns the content type of a response, which KServe's logger labels with the request's type.
// body is empty if the response is binary.
func correctResponseType(requestType, body string) string {
	body = strings.TrimSpace(body)
	switch kind := bodyparse.Sniff("", jsonview.Bytes(body)); {
	case kind == bodyparse.JSON:
		return "application/json"
	case kind == bodyparse.Events:
		return "text/event-stream"
	case isTableOfScores(body):
		return "text/csv"
	default:
		return requestType
	}
}

// isTableOfScores reports whether a text, read as CSV, has several cells and ends in a number. Only the lost content
// type could say for certain. The stored type then decides for every reader.
func isTableOfScores(text string) bool {
	var last bodyparse.Span
	var records, cells int
	scanner := bodyparse.NewCSVScanner(text)
	// Prose has semicolons and tabs too. Read as cells, "PIN:\t1234" would hide the value's name from redaction.
	mayBeProse := scanner.Separator != ','
	for ; scanner.More(); records++ {
		for last = range scanner.Record() {
			if cell := strings.TrimSpace(last.In(text)); mayBeProse && strings.TrimRight(cell, ":=") != cell {
				return false
			}
			cells++
		}
	}
	_, err := strconv.ParseFloat(strings.Replace(last.In(text), ",", ".", 1), 64) // It may have a decimal comma.
	return err == nil && cells > 1 && (records > 1 || !mayBeProse)
}

// hasUnrecognizedAnswer reports whether x holds an LLM response from KServe's logger that could not be decoded without
// its request, such as an error. It is false for a redacted row, because decoding that again could store a redaction
// placeholder as the model name or error type.
func hasUnrecognizedAnswer(x *table.Exchange) bool {
	isRecognized := x.InputTokens != nil || x.FinishReason != "" || x.ErrorType != ""
	return isFromKServeLogger(x) && !isRecognized && !x.Redacted && !x.IsRedirect() && x.NamesLLM()
}

// setResponseMetadata sets the model, the tokens and the failure that the response body reports.
func setResponseMetadata(x *table.Exchange) {
	body := x.ResponseBody()
	if len(body.Data) == 0 {
		return
	}
	response := x.Decoder().ResponseMetadata(body)
	x.FinishReason = cmp.Or(x.FinishReason, strings.Join(response.FinishReasons, ","))
	x.ErrorType = cmp.Or(x.ErrorType, response.Failure())
	if x.ErrorType != "" {
		x.Failed = new(true)
	}
	if !response.IsLLM() {
		return
	}
	x.ResponseModel = cmp.Or(response.ResponseModel, x.ResponseModel)
	x.Model = cmp.Or(x.Model, x.ResponseModel)
	setCount(&x.InputTokens, response.Usage.InputTokens)
	setCount(&x.CachedTokens, response.Usage.CachedTokens)
	setCount(&x.CacheWriteTokens, response.Usage.CacheWriteTokens)
	setCount(&x.OutputTokens, response.Usage.OutputTokens)
	setCount(&x.ReasoningTokens, response.Usage.ReasoningTokens)
}

// setCount stores a positive token count in column. Zero means that it was not reported, and changes nothing.
func setCount(column **int64, count int64) {
	if count > 0 {
		*column = &count
	}
}
