/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package valuetree

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// The estimated memory of a parsed JSON array element, field and object, excluding text shared with the body.
const (
	elementBytes = 32
	fieldBytes   = 96
	objectBytes  = 256
)

// Parser builds the trees that [ResponseValue] describes, for one body. A tree can take 50 times the size
// of its JSON, so a list or an object that no longer fits into the parser's memory stays a string.
type Parser struct {
	remainingBytes int
}

// NewParser returns a parser with a memory budget of 16 MiB plus 8 MiB per full MiB of body, up to 64 MiB. The
// budget grows in steps, so that two bodies of similar size are parsed equally far and can be compared.
func NewParser(bodyBytes int) *Parser {
	return &Parser{remainingBytes: min(bodyBytes>>20+2, 8) * (8 << 20)}
}

// reserve takes size bytes from the memory budget. It returns false, and takes nothing, if too few remain.
func (p *Parser) reserve(size int) bool {
	if size > p.remainingBytes {
		return false
	}
	p.remainingBytes -= size
	return true
}

// ParseJSON parses JSON, such as the arguments of a tool call. The tree shares the memory of data.
func (p *Parser) ParseJSON(data string) (value any, ok bool) {
	if !jsonview.IsValid(data) && !jsonview.IsValid(jsonview.ReplaceNonFinite(data)) {
		return nil, false
	}
	return p.buildValue(gjson.Parse(data), jsonview.MaxDepth), true
}

func (p *Parser) buildValue(value gjson.Result, depth int) any {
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

// decodeValue parses a body as binary tensors, JSON or CSV for ResponseValue. Any other body is returned as a string.
func (p *Parser) decodeValue(d payload.Decoder, body payload.Body) any {
	if body.JSONBytes > 0 || d.Protocol() == payload.ProtocolOpenInference {
		if value, ok := p.binaryTensorsValue(body); ok {
			return value
		}
	}
	text := string(body.Data)
	if value, ok := p.ParseJSON(text); ok {
		return value
	}
	if body.Kind() == bodyparse.CSV {
		if value, ok := p.csvValue(text); ok {
			return value
		}
	}
	return text
}

// csvValue parses CSV into a list of rows for ResponseValue. ok is false if the data is invalid or too large.
func (p *Parser) csvValue(text string) (rows []any, ok bool) {
	for scanner := bodyparse.NewCSVScanner(text); scanner.More(); {
		var cells []any
		for field := range scanner.Record() {
			cell, isValid := bodyparse.UnquoteCSV(field.In(text))
			if !isValid || !p.reserve(2*elementBytes) { // A growing list has spare room.
				return nil, false
			}
			cell = strings.TrimSpace(cell)
			if _, err := strconv.ParseFloat(cell, 64); err == nil {
				cells = append(cells, json.Number(cell))
			} else {
				cells = append(cells, cell)
			}
		}
		rows = append(rows, cells)
	}
	return rows, true
}
