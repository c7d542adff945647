/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
)

// The kserve profile produces events that existing subscribers of KServe's logger can read unchanged. They have
// KServe's event types and extensions, share one ID per exchange, and are always sent in binary mode.
const (
	// maxKServeExtensions is the most extensions that appendKServeAttributes adds.
	maxKServeExtensions = 3
)

func hasKServeProfile(e *Event) bool {
	return strings.HasPrefix(e.Type(), cloudevent.KServeTypePrefix)
}

// isDroppedByKServe reports whether the kserve profile drops an event because its body would be omitted.
func (b *Builder) isDroppedByKServe(x *Exchange, c *content) bool {
	if !b.settings.usesKServeProfile() {
		return false
	}
	// With payload: None, an LLM call still has its events, for the token counts.
	if omission := b.settings.payloadOmission(); omission == OmittedSettings || !x.decoder.HasMetadata() {
		c.omitByPolicy(omission)
	}
	return c.omittedReason != ""
}

// keepGRPCFrames undoes the unwrapping of a gRPC message for the kserve profile, whose subscribers expect the length
// prefix. The body must not be omitted.
func (b *Builder) keepGRPCFrames(c *content, body *Body) {
	if b.settings.usesKServeProfile() && body.IsGRPC() {
		c.data = body.Data
		c.contentType = body.ContentType
	}
}
