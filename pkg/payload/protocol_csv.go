/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"strconv"
	"strings"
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
	return request.Body.IsCSV()
}

// IsCSV reports whether the content type is text/csv.
func (b Body) IsCSV() bool {
	return hasMediaType(b.ContentType, "text/csv")
}

// csvValue parses CSV into a list of rows for ResponseValue. ok is false if the data is invalid or too large.
func (p *ValueParser) csvValue(data []byte) (value any, ok bool) {
	// Reserve memory for each cell and row twice: for the CSV reader's records, and for the result.
	if !p.reserve(2 * elementBytes * (bytes.Count(data, []byte(",")) + 2*bytes.Count(data, []byte("\n")))) {
		return nil, false
	}
	records, err := csv.NewReader(bytes.NewReader(data)).ReadAll()
	if err != nil {
		return nil, false
	}
	rows := make([]any, len(records))
	for i, record := range records {
		cells := make([]any, len(record))
		for j, cell := range record {
			cell = strings.TrimSpace(cell)
			cells[j] = cell
			if _, err := strconv.ParseFloat(cell, 64); err == nil {
				cells[j] = json.Number(cell)
			}
		}
		rows[i] = cells
	}
	return rows, true
}
