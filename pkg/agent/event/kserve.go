/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"encoding/json"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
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
	attributes = appendAttribute(attributes, "metadata", marshalASCIIJSON(headers))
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
	return marshalASCIIJSON(annotations)
}

// marshalASCIIJSON encodes a map as JSON, with \u escapes for everything outside printable ASCII. The result can be a
// header value without percent-encoding, which subscribers of KServe's logger do not decode.
func marshalASCIIJSON[V string | []string](values map[string]V) string {
	// Marshaling strings cannot fail.
	encoded, _ := json.Marshal(values)

	var result strings.Builder
	for _, r := range string(encoded) {
		if r < unicode.MaxASCII {
			result.WriteRune(r)
			continue
		}
		for _, codeUnit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&result, `\u%04x`, codeUnit)
		}
	}
	return result.String()
}
