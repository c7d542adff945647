/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"net/http"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// The kserve profile produces events that existing subscribers of KServe's logger can read unchanged. They have
// KServe's event types and extensions, share one ID per exchange, and are always sent in binary mode.
const (
	// maxKServeExtensions is the most extensions that appendKServeAttributes adds.
	maxKServeExtensions = 3
)

func (b *Builder) usesKServeProfile() bool {
	return b.settings.Profile == agentconfig.ProfileKServe
}

func hasKServeProfile(e *Event) bool {
	return strings.HasPrefix(e.Type(), cloudevent.KServeTypePrefix)
}

// kserveDropReason returns how to count an event that the kserve profile drops because its body is omitted. Subscribers
// of KServe's logger expect every event to have its body. The event counts as lost if the settings ask for a body
// that the sidecar could not provide. Otherwise the settings or the request caused the omission, and it is filtered.
func (b *Builder) kserveDropReason(omittedReason string) string {
	switch omittedReason {
	case OmittedSize:
		if b.settings.LargestBody() > b.settings.MaxPayloadBytes {
			return LostSize // Nobody has asked for this limit.
		}
		return FilteredProfile
	case OmittedMemory:
		return LostMemory
	case OmittedSettings:
		return LostSettings
	case OmittedRedaction:
		return LostRedaction
	default:
		return FilteredProfile
	}
}

// isDroppedByKServe reports whether the kserve profile drops an event because it would lack its body.
func (b *Builder) isDroppedByKServe(x *Exchange, c *content) bool {
	if !b.usesKServeProfile() {
		return false
	}
	// Under a ban, an LLM call still has its events, for the token counts.
	if ban := b.payloadBan(); ban == OmittedSettings || !x.decoder.HasMetadata() {
		c.omitByPolicy(ban)
	}
	return c.omittedReason != ""
}

// keepGRPCFrames undoes the unwrapping of a gRPC message for the kserve profile, whose subscribers expect the length
// prefix. The body must not be omitted.
func (b *Builder) keepGRPCFrames(c *content, body *Body) {
	if b.usesKServeProfile() && body.IsGRPC() {
		c.data = body.Data
		c.contentType = body.ContentType
	}
}

// appendKServeAttributes appends the extensions that only KServe's logger has.
func (b *Builder) appendKServeAttributes(attributes []Attribute, exchange *Exchange, timestamp string) []Attribute {
	attributes = appendAttribute(attributes, cloudevent.RecordedTime, timestamp)
	attributes = appendAttribute(attributes, cloudevent.KServeMetadata, exchange.kserveMetadata)
	return appendAttribute(attributes, cloudevent.KServeAnnotations, b.kserveAnnotations)
}

// kserveHeaders returns the sorted, canonical names of the headers for the metadata extension.
func kserveHeaders(settings agentconfig.Settings) []string {
	names := slices.Clone(settings.KServeHeaders)
	for _, attribute := range settings.Attributes {
		if attribute.Header != "" && !attribute.CountsTokens() { // Only its scale keeps a secret out.
			names = append(names, attribute.Header)
		}
	}
	for i, name := range names {
		names[i] = http.CanonicalHeaderKey(name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// formatKServeMetadata returns the value of the metadata extension, such as {"X-Tenant":["north","south"]}. It skips a
// header with a denied value. isPartial reports whether a header was too large for the remaining metadata size limit.
func (b *Builder) formatKServeMetadata(request *http.Request) (encoded string, isPartial bool) {
	headers := make(map[string][]string)
	remainingBytes := b.maxRequestAttributeBytes
	for _, name := range b.kserveHeaders {
		values := headerValues(request, name)
		if len(values) == 0 {
			continue
		}
		size := len(headerValue(request, name))
		if size <= remainingBytes { // Escaping a huge header would take six times its size.
			size = len(metadata.MarshalASCIIJSON(map[string][]string{name: values}))
		}
		if size > remainingBytes {
			isPartial = true
		} else if !slices.ContainsFunc(values, b.isDenied) {
			headers[name] = values
			remainingBytes -= size
		}
	}
	return metadata.MarshalASCIIJSON(headers), isPartial
}

// formatKServeAnnotations returns the value of the annotations extension, or an empty string if there are none.
func formatKServeAnnotations(settings agentconfig.Settings) string {
	annotations := settings.Annotations
	if annotations == nil {
		annotations = settings.Metadata
	}
	if len(annotations) == 0 {
		return ""
	}
	return metadata.MarshalASCIIJSON(annotations)
}
