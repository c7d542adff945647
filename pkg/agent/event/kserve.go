/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/logger/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/logger/metadata"
)

// The kserve profile produces events that existing subscribers of KServe's logger can read unchanged. They have
// KServe's event types and extensions, share one ID per exchange, and are always sent in binary mode.
const (
	kserveTypePrefix = "org.kubeflow.serving.inference."

	// maxKServeExtensions is the most extensions that appendKServeAttributes adds.
	maxKServeExtensions = 3
)

func (b *Builder) usesKServeProfile() bool {
	return b.settings.Profile == agentconfig.ProfileKServe
}

// hasKServeProfile reports whether e was built with the kserve profile.
func hasKServeProfile(e *Event) bool {
	return strings.HasPrefix(e.Type(), kserveTypePrefix)
}

// kserveDropReason returns why there is no event for a body that is omitted. Subscribers of KServe's logger expect
// every event to have its body. Only a lack of memory is a loss: the other reasons follow from the settings or the
// request.
func kserveDropReason(omittedReason string) string {
	if omittedReason == OmittedMemory {
		return LostMemory
	}
	return FilteredProfile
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
	headers := make(map[string][]string)
	for _, mapping := range b.headerMappings {
		for _, attribute := range exchange.headerAttributes {
			if attribute.Name == mapping.attribute {
				headers[mapping.header] = []string{attribute.Value}
				break
			}
		}
	}

	attributes = appendAttribute(attributes, "recordedtime", timestamp)
	attributes = appendAttribute(attributes, "metadata", metadata.MarshalASCIIJSON(headers))
	return appendAttribute(attributes, "annotations", b.kserveAnnotations)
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
