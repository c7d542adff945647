/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// keepClaims returns withoutData, the result of OmitData for original, with the IDs from the removed body added as
// attributes: the user and session of a request, or the ID of an LLM's response. original may come from the spool.
func (p *attributePolicy) keepClaims(original, withoutData *Event) *Event {
	body := payload.Body{ContentType: original.DataContentType(), Data: original.Data()}
	if original.Type() != cloudevent.TypeRequest {
		decoded := payload.ForPath(original.Subject()).ResponseMetadata(body)
		attributes, omitted := splitAttributes(withoutData)
		return New(p.limitAttributes(appendResponseID(attributes, &decoded), omitted, ""), "", nil)
	}
	method, _ := extensions(original)[cloudevent.HTTPMethod].(string)
	decoder := payload.Detect(payload.Request{Method: method, Path: original.Subject(), Body: body})
	return p.withClaims(withoutData, decoder.RequestClaims(body))
}

// withClaims returns a copy of e with the user and session IDs from the request body added as attributes. The copy
// carries no data. If claims is empty, withClaims returns e itself.
func (p *attributePolicy) withClaims(e *Event, claims payload.Claims) *Event {
	if claims == (payload.Claims{}) {
		return e
	}
	attributes, omitted := splitAttributes(e)
	// The attribute bodyattributes maps each attribute that was read from the body to its JSON field, in the format of
	// a URL query. It may already list the configured fields, so add the user and session to that list.
	fields := bodyFields(e)
	attributes = slices.DeleteFunc(attributes, func(a Attribute) bool { return a.Name == cloudevent.BodyAttributes })
	byName := map[string]payload.Claim{cloudevent.UserID: claims.User, cloudevent.SessionID: claims.Session}
	for name, claim := range byName {
		_, isSet := extensions(e)[name]
		carrier := p.claimAttribute(name)
		switch {
		case claim.Value == "", claim.Value == payload.Mask, isSet, p.isDenied(claim.Value):
		case slices.Contains(listedNames(e, cloudevent.Redacted), name): // The body has a placeholder.
		case metadata.ValidateValue(claim.Value) != nil:
			omitted = append(omitted, carrier)
		default:
			attributes = appendAttribute(attributes, carrier, claim.Value)
			fields.Set(carrier, claim.Field)
		}
	}
	attributes = appendAttribute(attributes, cloudevent.BodyAttributes, fields.Encode())
	return New(p.limitAttributes(attributes, omitted, e.DataContentType()), e.DataContentType(), nil)
}

// claimAttribute returns the attribute for a body's userid or sessionid. It is never one that the settings define,
// because subscribers may trust that.
func (p *attributePolicy) claimAttribute(name string) string {
	switch {
	case !p.settings.isConfigured(name):
		return name
	case name == cloudevent.UserID:
		return cloudevent.BodyUserID
	default:
		return cloudevent.BodySessionID
	}
}

// splitAttributes returns the attributes of e and, separately, the names that its omittedattributes lists.
func splitAttributes(e *Event) (attributes []Attribute, omitted []string) {
	for name, value := range Attributes(e) {
		if name == cloudevent.OmittedAttributes {
			omitted = strings.Split(value, ",")
		} else {
			attributes = append(attributes, Attribute{Name: name, Value: value})
		}
	}
	return attributes, omitted
}
