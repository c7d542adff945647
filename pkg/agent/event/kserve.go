/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

func (m *Builder) kserve() bool { return m.settings.Profile == agentconfig.ProfileKServe }

// addKServe adds the attributes that only KServe's logger has. With its types, one id for both events of an
// exchange and binary mode, its subscribers read the events as they are.
func (m *Builder) addKServe(attributes []Attribute, x *Exchange, at time.Time) []Attribute {
	headers := make(map[string][]string)
	for _, source := range m.headers {
		if at := slices.IndexFunc(x.header, func(a Attribute) bool { return a.Name == source.Name }); at >= 0 {
			headers[source.Value] = []string{x.header[at].Value}
		}
	}
	attributes = append(attributes, Attribute{"recordedtime", at.UTC().Format(time.RFC3339Nano)}, Attribute{"metadata", asciiJSON(headers)})
	annotations := m.settings.Annotations
	if annotations == nil {
		annotations = m.settings.Metadata
	}
	if len(annotations) > 0 {
		attributes = append(attributes, Attribute{"annotations", asciiJSON(annotations)})
	}
	return attributes
}

// asciiJSON returns JSON that a header carries as it is: KServe's logger encodes nothing, and its
// subscribers decode nothing.
func asciiJSON(value any) string {
	encoded, _ := json.Marshal(value) // It is a map of texts.
	var b strings.Builder
	for _, r := range string(encoded) {
		if r < 0x7f {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}
