/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"cmp"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// joinKey returns the key that pairs a request event with its response event.
func joinKey(tenant table.Digest, x *table.Exchange) table.Digest {
	return table.NewDigest(string(tenant[:]), x.Service, x.Component, x.CorrelationID)
}

// join returns the row of a request and its response. If both set a column, the response wins: it reports which LLM
// answered, and at which rate failures are sampled.
func join(request, response *table.Exchange) *table.Exchange {
	row := *response
	fillNulls(&row, request)
	row.Time = request.Time
	if namesPredictiveModel(request) {
		row.Model = request.Model
	}
	row.SearchText = joinLines(request.SearchText, response.SearchText)
	return &row
}

// namesPredictiveModel reports whether a request names a predictive model, whose name then overrides the response's.
// Such a server may answer as churn_1 for churn, and names no model in its errors.
func namesPredictiveModel(request *table.Exchange) bool {
	return request.Model != "" && request.RequestModel == ""
}

// fillNulls copies the columns that are NULL in x from another exchange.
func fillNulls(x, from *table.Exchange) {
	for _, column := range table.Columns {
		if isNull(column, x) {
			column.Values(from, func(value table.Value) { column.Set(x, value) })
		}
	}
}

func isNull(column *table.Column, x *table.Exchange) bool {
	hasValue := false
	column.Values(x, func(table.Value) { hasValue = true })
	return !hasValue
}

func joinLines(first, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return first + "\n" + second
}

// lacksRequestBody reports whether x lacks a request body that another delivery of the event may still bring.
func lacksRequestBody(x *table.Exchange) bool {
	mayHaveOtherCopy := x.RequestOmitted == table.OmittedSize || x.MayHaveEchoedRequest()
	return mayHaveOtherCopy && x.Request == "" && len(x.RequestBinary) == 0
}

func lacksResponseBody(x *table.Exchange) bool {
	mayHaveOtherCopy := x.ResponseOmitted == table.OmittedSize || x.MayHaveEchoedResponse()
	return mayHaveOtherCopy && x.Response == "" && len(x.ResponseBinary) == 0
}

// hadBody reports whether an event arrived with a body, even if redaction has removed it since.
func hadBody(event *table.Event) bool {
	x := &event.Exchange
	omitted, size := x.ResponseOmitted, len(x.Response)+len(x.ResponseBinary)
	if event.Kind == table.KindRequest {
		omitted, size = x.RequestOmitted, len(x.Request)+len(x.RequestBinary)
	}
	isKept := omitted == "" || omitted == table.OmittedMedia
	return omitted == table.OmittedRedaction || isKept && size > 0
}

// addBody adds to x the body of a duplicate event, and the columns derived from that body. isAdded is false unless x
// contains the same event without its body. repaired is the loss that was counted for the missing body, if any.
func addBody(x *table.Exchange, duplicate *table.Event) (repaired table.LossReason, isAdded bool) {
	from := &duplicate.Exchange
	isRequest := duplicate.Kind == table.KindRequest
	switch {
	case x.Agent != from.Agent:
		return "", false
	case isRequest && x.RequestSequence == from.RequestSequence && lacksRequestBody(x):
		repaired = table.BodyLoss(x.RequestOmitted)
		x.RequestType = from.RequestType
		x.RequestBytes = from.RequestBytes
		x.RequestJSONBytes = from.RequestJSONBytes
		x.RequestOmitted = from.RequestOmitted
		x.SearchText = joinLines(from.SearchText, x.SearchText)
		if namesPredictiveModel(from) {
			x.Model = from.Model
		}
	case !isRequest && x.ResponseSequence == from.ResponseSequence && lacksResponseBody(x):
		repaired = table.BodyLoss(x.ResponseOmitted)
		x.ResponseType = from.ResponseType
		x.ResponseBytes = from.ResponseBytes
		x.ResponseJSONBytes = from.ResponseJSONBytes
		x.ResponseOmitted = from.ResponseOmitted
		x.SearchText = joinLines(x.SearchText, from.SearchText)
		// With KServe's logger, only the body reveals a failure, and which LLM answered.
		x.Failed = from.Failed
		if !namesPredictiveModel(x) {
			x.Model = cmp.Or(from.Model, x.Model)
		}
	default:
		return "", false
	}

	traceID, spanID := x.TraceID, x.SpanID
	fillNulls(x, from)
	if traceID != "" {
		// Keep x's span ID even if it is empty: the duplicate's span may belong to another trace.
		x.SpanID = spanID
	}
	return repaired, true
}
