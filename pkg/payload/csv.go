/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// maxCSVCommas limits the separators of a body that is parsed, because each field takes about 50 bytes.
const maxCSVCommas = 1 << 20

// csvTable decodes a table in CSV as one tensor per column.
type csvTable struct {
	baseProtocol
}

var csvTraits = traits{name: ProtocolCSV, family: FamilyPredictive}

func (csvTable) traits() *traits { return &csvTraits }

func (csvTable) matchRequest(request Request) (Operation, bool) {
	return OperationNone, request.Body.IsCSV()
}

// IsCSV reports whether the content type is text/csv.
func (b Body) IsCSV() bool {
	return hasMediaType(b.ContentType, "text/csv")
}

func (csvTable) decodeRequest(_ Decoder, body Body, p *Payload) {
	decodeCSV(body, p)
}

func (csvTable) decodeResponse(d Decoder, body Body, p *Payload) {
	decodeTensorFields(d, body, p, "predictions")
}

// decodeCSV takes the first row for the column names if it has no number.
func decodeCSV(body Body, p *Payload) {
	if bytes.Count(body.Data, []byte(",")) > maxCSVCommas {
		p.Truncated = true
		return
	}
	reader := csv.NewReader(bytes.NewReader(bytes.TrimPrefix(body.Data, []byte(byteOrderMark))))
	reader.ReuseRecord = true
	for isFirst := true; ; isFirst = false {
		row, err := reader.Read()
		if err != nil {
			return
		}
		isHeader := isFirst && !slices.ContainsFunc(row, isNumber)
		for i, cell := range row[:min(len(row), maxTensors+1)] {
			switch {
			case isHeader:
				p.addTensor(cell)
				continue
			case isFirst:
				p.addTensor(strconv.Itoa(i))
			}
			p.addCell(i, func() any { return csvElement(cell) })
		}
	}
}

func isNumber(cell string) bool {
	_, err := strconv.ParseFloat(strings.TrimSpace(cell), 64)
	return err == nil
}

func csvElement(cell string) any {
	trimmed := strings.TrimSpace(cell)
	if integer, err := strconv.ParseInt(trimmed, 10, 64); err == nil {
		return integer
	}
	if number, err := strconv.ParseFloat(trimmed, 64); err == nil {
		return number
	}
	return cell
}

// csvValue returns the rows in the form of ResponseValue.
func csvValue(data []byte) (value any, ok bool) {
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
			if isNumber(cell) {
				cells[j] = json.Number(cell)
			}
		}
		rows[i] = cells
	}
	return rows, true
}
