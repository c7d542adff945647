/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"maps"
	"slices"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/internal/cesql"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// conditionMatcher evaluates the conditions of sampling.always. The events that it builds for that are not sent, so
// they leave no trace in the exchange or in the metrics.
type conditionMatcher struct {
	conditions []*cesql.Expression
	policy     *attributePolicy
	assembler  *assembler
	// redactor is a copy that counts no rules.
	redactor eventRedactor
}

func newConditionMatcher(
	settings *eventSettings, policy *attributePolicy, assembler *assembler, redactor *eventRedactor,
) *conditionMatcher {
	m := &conditionMatcher{policy: policy, assembler: assembler, redactor: *redactor}
	m.redactor.countRule = nil
	for _, source := range settings.Sampling.Always {
		condition, _ := cesql.Parse(source) // Validated with the settings.
		m.conditions = append(m.conditions, condition)
	}
	return m
}

// MayKeepBodies reports whether the bodies of the exchange may be logged even if it succeeds.
func (x *Exchange) MayKeepBodies() bool {
	return x.Sampled || x.IsCandidate
}

// IsKept reports whether only a condition of sampling.always has kept the exchange, or its bodies. Builder.Response
// decides that.
func (x *Exchange) IsKept() bool {
	return x.isKept
}

// heldRequest is a request that was decoded before its event is known to be needed.
type heldRequest struct {
	content content
	body    *Body
}

// ReadHeldRequest decodes the request of a candidate before its response, because a condition can name the attributes
// that come from it. body must not change until Request or ReadForUsage has been called for it, or it is dropped.
func (b *Builder) ReadHeldRequest(exchange *Exchange, body *Body) {
	const isSent = false
	c := b.readRequest(exchange, body, isSent)
	exchange.heldRequest, exchange.mcpAttributes = &heldRequest{content: c, body: body}, mcpAttributes(&c.decoded)
}

// isNeeded reports whether the conditions can change the events of an exchange. They do so even for a sampled
// one if it has a weight, because a match stands only for itself.
func (m *conditionMatcher) isNeeded(exchange *Exchange) bool {
	hasWeight := exchange.Sampled && !exchange.SamplesBodies
	return len(m.conditions) > 0 && (exchange.IsCandidate || hasWeight)
}

// matches evaluates the conditions on the event that the response would have without its body. So the result is
// the same whether or not the exchange was sampled, and a body that is not sent is not redacted.
func (m *conditionMatcher) matches(exchange *Exchange, response *Response, c content, isFailure bool) bool {
	x := *exchange
	x.Sampled, x.SamplesBodies = false, true
	x.redactedRequest.isMasked = maps.Clone(x.redactedRequest.isMasked)
	switch {
	case x.heldRequest == nil:
	case isFailure && m.redactor.rules.HasRules():
		m.redactHeldRequest(&x)
	case m.redactor.pseudonymizer != nil:
		m.recordHeldIDs(&x)
	}

	kind, attributes := cloudevent.KindResponse, responseAttributes(&x, response, &c.decoded)
	if isFailure {
		kind, attributes = cloudevent.KindFailure, appendEnding(attributes, response.cancellation(&c.decoded))
	}
	e, _ := m.redactor.redact(m.assembler.build(&x, kind, response.EndedAt, &c, attributes), &x.redactedRequest, nil, nil)
	visible := e.Context.(*cloudevents.EventContextV1)
	for _, name := range agentconfig.HiddenFromConditions {
		delete(visible.Extensions, name)
	}
	return slices.ContainsFunc(m.conditions, func(condition *cesql.Expression) bool { return condition.Matches(visible) })
}

// redactHeldRequest notes whether redaction changes a held request, because a failure may then lose its attributes.
func (m *conditionMatcher) redactHeldRequest(x *Exchange) {
	sampled, c := *x, x.heldRequest.content
	sampled.Sampled = true
	e := m.assembler.build(&sampled, cloudevent.KindRequest, x.ReceivedAt, &c, appendRequestLine(nil, x))
	m.redactor.redact(e, &x.redactedRequest, reserveBeside(e, x.heldRequest.body), nil)
}

// recordHeldIDs notes the IDs of a held request as its event will, because a field of the response can repeat them.
func (m *conditionMatcher) recordHeldIDs(x *Exchange) {
	c := x.heldRequest.content
	if c.claims == (payload.Claims{}) {
		c.claims = c.decoder.RequestClaims(payload.Body{ContentType: c.contentType, Data: c.data})
	}
	e := m.assembler.build(x, cloudevent.KindRequest, x.ReceivedAt, &c, nil)
	m.redactor.redact(m.policy.withClaims(e, c.claims), &x.redactedRequest, nil, nil)
}
