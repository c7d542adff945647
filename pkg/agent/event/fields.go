/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"slices"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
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

// addFieldAttributes adds the attributes for the fields that could be read, followed by bodyattributes.
func (b *Builder) addFieldAttributes(x *Exchange, values payload.FieldValues) {
	var sources []string
	for _, attribute := range b.requestAttributes {
		value, isRead := values[attribute.Field]
		if !isRead {
			continue
		}
		x.omittedAttributes = slices.DeleteFunc(x.omittedAttributes, func(name string) bool { return name == attribute.Name })
		source := attribute.Name + "=" + attribute.Field // A valid name or path needs no escapes.
		if b.addRequestAttribute(x, attribute.Name, value, len(source)+len("&")) {
			sources = append(sources, source)
		}
	}
	x.requestAttributes = appendAttribute(x.requestAttributes, cloudevent.BodyAttributes, strings.Join(sources, "&"))
}

func (b *Builder) isDenied(value string) bool {
	_, isDenied := b.deniedValues.Match(value)
	return isDenied
}
