/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/logger/metadata"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// FieldPaths returns the fields of a request that become attributes. The caller must not modify the result.
func (b *Builder) FieldPaths() []string {
	return b.fieldPaths
}

// readFields returns the values of the configured fields in a request. data is as much of it as could be decoded.
func (b *Builder) readFields(body *Body, data []byte, omittedReason string) payload.FieldValues {
	if jsonBytes, err := strconv.Atoi(body.InferenceHeaderLength); err == nil && jsonBytes > 0 {
		data = data[:min(len(data), jsonBytes)] // The binary tensors that follow may hold JSON too.
	}
	isWhole := omittedReason == "" || isShortened(omittedReason)
	switch {
	case isWhole && len(data) == 0:
		return payload.ReadFields([]byte("{}"), b.fieldPaths) // An empty body lacks every field.
	case isWhole:
		return payload.ReadFields(data, b.fieldPaths)
	case body.ScannedFields != nil:
		return body.ScannedFields
	default:
		return payload.ReadPartialFields(data, b.fieldPaths)
	}
}

// extractFieldAttributes returns the attributes for the values of a request's fields, followed by bodyattributes. It
// skips denied values. omitted names those that are unreadable, invalid, or too large for what the request's headers
// have left of the metadata size limit.
func (b *Builder) extractFieldAttributes(
	exchange *Exchange, values payload.FieldValues,
) (attributes []Attribute, omitted []string) {
	var sources []string
	remainingBytes := exchange.maxFieldBytes
	for i, name := range b.fieldNames {
		value, isRead := values[b.fieldPaths[i]]
		source := name + "=" + b.fieldPaths[i] // A valid name or path needs no escapes.
		size := metadata.Size(name, value) + len(source) + len("&")
		switch {
		case isRead && (value == "" || b.isDenied(value)):
		case !isRead || metadata.ValidateValue(value) != nil || size > remainingBytes:
			omitted = append(omitted, name)
		default:
			remainingBytes -= size
			attributes = appendAttribute(attributes, name, value)
			sources = append(sources, source)
		}
	}
	return appendAttribute(attributes, cloudevent.BodyAttributes, strings.Join(sources, "&")), omitted
}

func (b *Builder) isDenied(value string) bool {
	_, isDenied := b.deniedValues.Match(value)
	return isDenied
}
