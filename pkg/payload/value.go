/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"encoding/json"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// The estimated memory of a parsed JSON array element, field and object, excluding text shared with the body.
const (
	elementBytes = 32
	fieldBytes   = 96
	objectBytes  = 256
)

// ValueParser builds the trees that [Decoder.ResponseValue] describes, for one body. A tree can take 50 times the size
// of its JSON, so a list or an object that no longer fits into the parser's memory stays a string.
type ValueParser struct {
	remainingBytes int
}

// NewValueParser returns a parser with a memory budget of 16 MiB plus 8 MiB per full MiB of body, up to 64 MiB. The
// budget grows in steps, so that two bodies of similar size are parsed equally far and can be compared.
func NewValueParser(bodyBytes int) *ValueParser {
	return &ValueParser{remainingBytes: min(bodyBytes>>20+2, 8) * (8 << 20)}
}

// reserve takes size bytes from the memory budget. It returns false, and takes nothing, if too few remain.
func (p *ValueParser) reserve(size int) bool {
	if size > p.remainingBytes {
		return false
	}
	p.remainingBytes -= size
	return true
}

// ParseJSON parses JSON, such as the arguments of a tool call. The tree shares the memory of data.
func (p *ValueParser) ParseJSON(data string) (value any, ok bool) {
	if !jsonview.IsValid(data) && !jsonview.IsValid(jsonview.ReplaceNonFinite(data)) {
		return nil, false
	}
	return p.buildValue(gjson.Parse(data), jsonview.MaxDepth), true
}

func (p *ValueParser) buildValue(value gjson.Result, depth int) any {
	switch {
	case value.Type == gjson.Number:
		return json.Number(strings.TrimSpace(value.Raw))
	case value.Type != gjson.JSON:
		return value.Value()
	case depth == 0:
		return value.Raw
	}
	length := 0
	for range value.ForEach {
		length++
	}
	switch {
	case value.IsArray() && p.reserve(length*elementBytes):
		items := make([]any, 0, length)
		for _, item := range value.ForEach {
			items = append(items, p.buildValue(item, depth-1))
		}
		return items
	case value.IsObject() && p.reserve(objectBytes+length*fieldBytes):
		fields := make(map[string]any, length)
		for key, field := range value.ForEach {
			fields[key.Str] = p.buildValue(field, depth-1)
		}
		return fields
	default:
		return jsonview.Compact(value.Raw)
	}
}
