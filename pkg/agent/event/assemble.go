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
	"time"
	"unicode/utf8"

	"github.com/cloudevents/sdk-go/v2/types"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// typicalAttributeCount is a slice capacity that suffices for most events.
const typicalAttributeCount = 32

// assembler makes an event of an Exchange and the content of a body, before redaction. It owns the attributes that
// identify the sidecar and its model. Its templates (template.go) must predict the attributes that it sets.
type assembler struct {
	settings *eventSettings
	policy   *attributePolicy
	sources  *attributeSources
	// identityAttributes identify the sidecar instance and its model.
	identityAttributes []Attribute
	// kserveAnnotations is the value of the annotations attribute of the kserve profile, or empty.
	kserveAnnotations string
}

func newAssembler(settings *eventSettings, policy *attributePolicy, sources *attributeSources, pod Pod) *assembler {
	identity := appendAttribute(nil, cloudevent.InferenceServiceName, settings.InferenceService)
	identity = appendAttribute(identity, cloudevent.Namespace, settings.Namespace)
	identity = appendAttribute(identity, cloudevent.Component, settings.Component)
	identity = appendAttribute(identity, cloudevent.Revision, pod.Revision)
	identity = appendAttribute(identity, cloudevent.AgentInstance, pod.Instance)
	return &assembler{
		settings:           settings,
		policy:             policy,
		sources:            sources,
		identityAttributes: identity,
		kserveAnnotations:  formatKServeAnnotations(settings),
	}
}

// build assembles the event for a body. It applies the payload setting and the sampling of bodies to c.
func (a *assembler) build(
	exchange *Exchange, kind string, eventTime time.Time, c *content, specific []Attribute,
) *Event {
	if exchange.losesBodies() {
		c.omit(OmittedSampling)
	}
	c.omitByPolicy(a.settings.payloadOmission())

	timestamp := types.FormatTime(eventTime)
	attributes := make([]Attribute, 0, typicalAttributeCount) // It stays on the stack.
	attributes, omittedAttributes := a.appendExchangeAttributes(attributes, exchange, kind, timestamp, specific)
	attributes = appendAttribute(attributes, cloudevent.Omitted, c.omittedReason)
	if c.omittedReason != "" || c.isPartial {
		attributes = appendNonZero(attributes, cloudevent.BodyBytes, int(c.bodyBytes))
	}
	if c.omittedReason != "" {
		attributes = appendResponseID(attributes, &c.decoded)
	}
	if exchange.isKept && exchange.SamplesBodies {
		attributes = appendAttribute(attributes, cloudevent.Kept, "true")
	}
	if c.isPartial {
		attributes = appendAttribute(attributes, cloudevent.Partial, "true")
	}
	lacksRequestEvent := exchange.HasNoRequest && !a.settings.usesKServeProfile()
	if a.settings.isAlwaysUnpaired() || lacksRequestEvent {
		attributes = appendAttribute(attributes, cloudevent.Unpaired, "true")
	}
	if a.settings.usesKServeProfile() {
		attributes = a.appendKServeAttributes(attributes, exchange, timestamp)
	} else {
		attributes = appendAttribute(attributes, cloudevent.Unsplit, c.unsplitReason)
	}
	if len(c.data) == 0 {
		if c.omittedReason == "" {
			attributes = appendAttribute(attributes, cloudevent.EmptyBody, "true")
		}
		return New(a.policy.limitAttributes(attributes, omittedAttributes, ""), "", nil)
	}

	contentType := normalizeContentType(c.contentType)
	// Label valid JSON that came without a Content-Type as JSON. Model servers parse that request, but may reject it
	// if "sidenote replay" sends it again as application/octet-stream.
	if c.contentType == "" && json.Valid(c.data) && utf8.Valid(c.data) {
		contentType = contentTypeJSON
	}
	jsonLength, err := strconv.Atoi(c.inferenceHeaderLength)
	if err == nil && jsonLength > 0 && jsonLength <= len(c.data) {
		attributes = appendNonZero(attributes, cloudevent.InferenceHeaderLen, jsonLength)
		if jsonLength < len(c.data) {
			// Some clients label binary tensors as JSON, which subscribers would fail to parse.
			contentType = contentTypeOctetStream
		}
	}
	return New(a.policy.limitAttributes(attributes, omittedAttributes, contentType), contentType, c.data)
}

// appendExchangeAttributes appends the attributes that all events of an exchange have, with those that are specific to
// one kind. It also returns the names for omittedattributes.
func (a *assembler) appendExchangeAttributes(
	attributes []Attribute, exchange *Exchange, kind, timestamp string, specific []Attribute,
) (_ []Attribute, omittedAttributes []string) {
	if kind != cloudevent.KindRequest && len(a.sources.responseAttributes) > 0 {
		exchange = a.sources.withResponseAttributes(exchange)
	}
	id := exchange.ID + "-" + kind
	eventType := cloudevent.TypePrefix + kind
	if a.settings.usesKServeProfile() {
		id = cmp.Or(exchange.clientEventID, exchange.ID)
		eventType = cloudevent.KServeTypePrefix + kind
	}

	attributes = append(attributes,
		Attribute{Name: cloudevent.ID, Value: id},
		Attribute{Name: cloudevent.Source, Value: a.settings.Service},
		Attribute{Name: cloudevent.Type, Value: eventType},
		Attribute{Name: cloudevent.Time, Value: timestamp},
		Attribute{Name: cloudevent.CorrelationID, Value: exchange.ID})
	omittedAttributes = slices.Clone(exchange.omittedAttributes)
	if exchange.isPathTruncated {
		omittedAttributes = append(omittedAttributes, cloudevent.Subject)
	} else {
		attributes = appendAttribute(attributes, cloudevent.Subject, exchange.Path)
	}
	hasQuery := kind == cloudevent.KindRequest || kind == cloudevent.KindUsage
	if exchange.isQueryTooLong && hasQuery && !a.settings.usesKServeProfile() {
		omittedAttributes = append(omittedAttributes, cloudevent.URLQuery)
	}
	attributes = append(attributes, exchange.requestAttributes...)
	attributes = appendAttribute(attributes, cloudevent.BodyAttributes, strings.TrimPrefix(exchange.bodyAttributes, "&"))
	attributes = append(attributes, a.identityAttributes...)
	attributes = append(attributes, a.policy.metadataAttributes...)
	attributes = append(attributes, specific...)
	attributes = appendNonZero(attributes, cloudevent.AgentHops, exchange.Hops)
	return appendAttribute(attributes, cloudevent.AgentChain, exchange.Chain), omittedAttributes
}

// appendKServeAttributes appends the extensions that only KServe's logger has.
func (a *assembler) appendKServeAttributes(attributes []Attribute, exchange *Exchange, timestamp string) []Attribute {
	attributes = appendAttribute(attributes, cloudevent.RecordedTime, timestamp)
	attributes = appendAttribute(attributes, cloudevent.KServeMetadata, exchange.kserveMetadata)
	return appendAttribute(attributes, cloudevent.KServeAnnotations, a.kserveAnnotations)
}

// formatKServeAnnotations returns the value of the annotations extension, or an empty string if there are none.
func formatKServeAnnotations(settings *eventSettings) string {
	annotations := settings.Annotations
	if annotations == nil {
		annotations = settings.Metadata
	}
	if len(annotations) == 0 {
		return ""
	}
	return metadata.MarshalASCIIJSON(annotations)
}
