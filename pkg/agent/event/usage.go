/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/cloudevents/sdk-go/v2/types"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// usageAttributes is what the bodies of an exchange contribute to its usage event. Nothing in it is redacted yet.
type usageAttributes struct {
	request, response []Attribute
	omitted           []string
	user              payload.Claim
	call              payload.Call
}

func (x *Exchange) usageAttributes() *usageAttributes {
	if x.usage == nil {
		x.usage = &usageAttributes{call: payload.Call{Method: x.Method, Path: x.Path, RequestDecoder: x.Decoder}}
	}
	return x.usage
}

func (u *usageAttributes) addRequest(c *content) {
	u.request, u.user = appendPayloadAttributes(nil, c.decoded), c.claims.User
	decoder := c.decoder // A reference to c would keep its body.
	u.call.RequestDecoder = func() payload.Decoder { return decoder }
	u.call.Model, u.call.IsForm = c.decoded.RequestModel, c.isForm
}

func (u *usageAttributes) addResponse(x *Exchange, response *Response, c *content, isFailure bool) {
	u.response = appendResponseID(responseAttributes(x, response, &c.decoded), &c.decoded)
	u.response = appendAttribute(u.response, cloudevent.Unsplit, c.unsplitReason)
	if isFailure {
		u.response = appendEnding(u.response, response.cancellation(&c.decoded))
	}
	// Without the attribute omitted, an unread response would look like one that has used no tokens.
	isUnread := c.stream == nil && (c.omittedReason == OmittedMemory || c.omittedReason == OmittedEncoding)
	if isUnread && x.decoder.Family() == payload.FamilyLLM && c.decoded.Usage == (payload.Usage{}) {
		u.omitted = []string{cloudevent.GenAIInputTokens, cloudevent.GenAIOutputTokens}
	}

	call, decoded := &u.call, &c.decoded
	call.Status, call.HasFailed, call.IsUnsplit = int64(response.Status), isFailure, c.unsplitReason != ""
	call.ResponseModel, call.ResponseID, call.ErrorType = decoded.ResponseModel, decoded.ResponseID, decoded.ErrorType
	call.InputTokens, call.OutputTokens = decoded.Usage.InputTokens, decoded.Usage.OutputTokens
	call.FinishReasons, call.HasOutput = strings.Join(decoded.FinishReasons, ","), !response.FirstTokenAt.IsZero()
	body := payload.Body{ContentType: c.contentType, Data: c.data}
	if c.data == nil {
		body.Data = c.partialData
	}
	call.ReadResponse(body)
}

// ReadForUsage takes the place of Request or Response for a body that has no event of its own. response is nil for a
// request.
func (b *Builder) ReadForUsage(exchange *Exchange, body *Body, response *Response) {
	const isSent = false
	if response == nil {
		b.readRequest(exchange, body, isSent)
	} else {
		b.readResponse(exchange, response, isSent)
	}
}

// Usage builds the usage event of an exchange. It returns nil if the response has not been read.
func (b *Builder) Usage(exchange *Exchange, response *Response) *Event {
	u := exchange.usageAttributes()
	if u.response == nil {
		return nil
	}
	specific := appendRequestLine(slices.Clone(u.request), exchange)
	for _, attribute := range u.response {
		specific = setAttribute(specific, attribute.Name, attribute.Value)
	}
	call := &u.call
	call.Model = payload.ChooseModel(call.Model, call.Path, call.ResponseModel)
	specific = appendAttribute(specific, cloudevent.Tokens, call.Tokens())
	if call.IsAuxiliary() {
		specific = appendAttribute(specific, cloudevent.Auxiliary, "true")
	}
	omission := b.settings.payloadOmission()
	if b.pod.IsUnconfirmed || omission == OmittedSettings {
		specific = appendAttribute(specific, cloudevent.Unconfirmed, "true")
	}

	attributes, timestamp := make([]Attribute, 0, typicalAttributeCount), types.FormatTime(response.EndedAt)
	attributes, omitted := b.assembler.appendExchangeAttributes(
		attributes, exchange, cloudevent.KindUsage, timestamp, specific)
	e := New(b.policy.limitAttributes(attributes, append(omitted, u.omitted...), contentTypeJSON), contentTypeJSON, nil)
	if omission == "" {
		e = b.policy.withClaims(e, payload.Claims{User: u.user})
	}
	e, _ = b.redactor.redact(e, &exchange.redactedRequest, nil, nil)
	e.DataEncoded = usageData(e, b.settings)
	return e
}

// UsageBytes returns the memory to reserve for the usage event of an exchange, with its data.
func (b *Builder) UsageBytes(x *Exchange) int64 {
	const dataBytesWithoutMetadata = 512
	return x.EventOverhead(&Body{}) + dataBytesWithoutMetadata + int64(b.policy.metadataBytes) + x.maxValueBytes
}

// usageData builds the data of a usage event from its attributes alone, so whatever restricts them restricts it too.
func usageData(e *Event, settings *eventSettings) []byte {
	count := func(name string) int64 {
		value, _ := strconv.ParseInt(cmp.Or(extension(e, name), "0"), 10, 64) // This package has formatted it.
		return value
	}
	requested, answered := extension(e, cloudevent.GenAIRequestModel), extension(e, cloudevent.GenAIResponseModel)
	usage := cloudevent.Usage{
		Model:            cmp.Or(payload.ChooseModel(requested, e.Subject(), answered), e.Source()),
		Outcome:          cloudevent.OutcomeSuccess,
		InputTokens:      count(cloudevent.GenAIInputTokens),
		CachedTokens:     count(cloudevent.GenAICachedTokens),
		CacheWriteTokens: count(cloudevent.GenAICacheWriteTokens),
		OutputTokens:     count(cloudevent.GenAIOutputTokens),
		ReasoningTokens:  count(cloudevent.GenAIReasoningTokens),
		Tokens:           extension(e, cloudevent.Tokens),
		Auxiliary:        extension(e, cloudevent.Auxiliary) != "",
		Metadata:         map[string]string{},
	}
	switch extension(e, cloudevent.EndedBy) {
	case cloudevent.EndedByServer:
		usage.Outcome = cloudevent.OutcomeFailure
	case cloudevent.EndedByClient:
		usage.Outcome = cloudevent.OutcomeCancelled
	}
	for name := range extensions(e) {
		if _, isDefined := cloudevent.Lookup(name); !isDefined || settings.isConfigured(name) {
			usage.Metadata[name] = extension(e, name)
		}
	}
	data, _ := json.Marshal(usage) // Strings and numbers always encode.
	return data
}
