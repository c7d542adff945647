/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
)

// ProtocolCSV is a table in CSV.
const ProtocolCSV Protocol = "csv"

// csvTable recognises a table in CSV. Package rows reads its values.
type csvTable struct {
	baseProtocol
}

func (csvTable) name() Protocol { return ProtocolCSV }
func (csvTable) family() Family { return FamilyPredictive }

func (csvTable) describe() traits {
	return traits{credentials: noCredentials}
}

func (csvTable) matchRequest(request Request) bool {
	return request.Body.Kind() == bodyparse.CSV
}

// csvValue parses CSV into a list of rows for ResponseValue. ok is false if the data is invalid or too large.
func (p *ValueParser) csvValue(text string) (rows []any, ok bool) {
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
