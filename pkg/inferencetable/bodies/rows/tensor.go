/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"iter"
	"math"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/tensor"
)

// parseProtobuf parses a ModelInferRequest or a ModelInferResponse.
func (p *parser) parseProtobuf(data []byte, role bodyRole) layouts {
	message := tensor.ParseProtobuf(data, role == roleRequest)
	if message.IsMalformed {
		return noLayout(ProblemMalformed)
	}
	return p.parseTensors(message.Tensors())
}

// parseStreamResponses parses the responses to one request of ModelStreamInfer.
func (p *parser) parseStreamResponses(data []byte) layouts {
	for response := range contents.StreamResponses(data) {
		if response.IsMalformed {
			return noLayout(ProblemMalformed)
		}
	}
	outputs := contents.JoinOutputs(data)
	if len(outputs) == contents.MaxJoinedTensors {
		return noLayout(ProblemTooLarge)
	}
	return p.parseTensors(slices.Values(outputs))
}

// parseTensors parses the inputs or outputs of the Open Inference Protocol.
func (p *parser) parseTensors(tensors iter.Seq[tensor.Tensor]) layouts {
	const maxRank = 2
	declaredRows := 0
	for t := range tensors {
		if declaredRows == 0 && len(t.Shape) > 0 {
			declaredRows = int(max(t.Shape[0], 0))
		}
		switch {
		case len(t.Shape) > maxRank:
			p.addArray(oddArray(t.Name, ProblemHighRank))
		case t.IsMalformed():
			p.fail(ProblemMalformed)
		case t.IsBinary:
			p.addTensor(t.Name, t.Shape, p.binaryCells(t.Values()))
		default:
			p.addTensor(t.Name, t.Shape, p.tensorCells(t.Datatype, t.JSON))
		}
		if p.hasFailed() {
			break
		}
	}
	result := p.arraySet(true).layouts()
	result.declaredRows = declaredRows
	return result
}

// addTensor adds a tensor's cells as an array, which is malformed unless they fit shape. The row count may be -1.
func (p *parser) addTensor(name string, shape []int64, cells []Cell) {
	count := int64(len(cells))
	height, width := int64(1), int64(1)
	if len(shape) > 0 {
		height = shape[0]
	}
	if len(shape) > 1 {
		width = shape[1]
	}
	a := array{name: name, cells: cells, width: int(width), isFlat: len(shape) <= 1}
	isEmpty := count == 0 && (height == 0 || width == 0)
	hasShape := width > 0 && count%width == 0 && (height == -1 || height == count/width)
	if !isEmpty && !hasShape && a.problem() == ProblemNone {
		a = oddArray(name, ProblemMalformed)
	}
	if a.width == 1 && p.areJSONTexts(a.cells) {
		p.addJSONTexts(a)
	} else {
		p.addArray(a)
	}
}

// areJSONTexts reports whether a tensor's strings are documents to unpack. In a request, lists of scalars are
// categories instead: R's cut names a band [18,25].
func (p *parser) areJSONTexts(cells []Cell) bool {
	if len(cells) == 0 || slices.ContainsFunc(cells, isNotJSON) {
		return false
	}
	return p.role == roleResponse || slices.ContainsFunc(cells, isStructured)
}

// isStructured reports whether a JSON text is an object, or a list with an object or a list in it.
func isStructured(cell Cell) bool {
	document := gjson.Parse(jsonview.ReplaceNonFinite(cell.Category))
	for _, element := range jsonview.Elements(document) {
		if element.Type == gjson.JSON {
			return true
		}
	}
	return document.IsObject()
}

func isNotJSON(cell Cell) bool {
	return !jsonview.StartsWithContainer(cell.Category) || !jsonview.IsValid(jsonview.ReplaceNonFinite(cell.Category))
}

// addJSONTexts adds an array for each field of the JSON texts in a tensor, with the name TENSOR.FIELD. MLServer's
// Hugging Face runtime answers with such texts.
func (p *parser) addJSONTexts(texts array) {
	p.records.reset(p.maxCells - len(p.cells))
	for _, text := range texts.cells {
		if value := gjson.Parse(jsonview.ReplaceNonFinite(text.Category)); value.IsArray() {
			p.addRanking(value)
		} else {
			p.addRecord(value)
		}
	}
	fields := p.records.table()
	if fields.problem != ProblemNone {
		p.addArray(oddArray(texts.name, fields.problem))
		return
	}
	for i, name := range formatNames(fields.columns, "value") {
		if p.hasFailed() {
			return
		}
		start := len(p.cells)
		for row := range fields.rowCount() {
			p.addCell(fields.cells[row*len(fields.columns)+i])
		}
		// Set isFlat, so that the values can later be read as a column or as a row. The tensor may hold one JSON text per
		// row, or several texts for a single row.
		p.addArray(array{name: texts.name + "." + name, cells: p.endList(start, ProblemNone), width: 1, isFlat: true})
	}
}

// tensorCells returns the elements of a tensor in JSON, which are flat or nested by row.
func (p *parser) tensorCells(datatype string, data gjson.Result) []Cell {
	cells := p.parseList("", data).cells
	if datatype != "FP32" && datatype != "FP16" {
		return cells
	}
	// Restore the short decimal of each float32: NumPy's tolist writes 5.1 as 5.099999904632568.
	for i, cell := range cells {
		if narrow := float32(cell.Number); cell.Kind == CellNumber && float64(narrow) == cell.Number {
			cells[i] = Float32Cell(narrow)
		}
	}
	return cells
}

func (p *parser) binaryCells(values iter.Seq[tensor.Value]) []Cell {
	start := len(p.cells)
	for value := range values {
		if !p.addCell(p.binaryCell(value)) {
			break
		}
	}
	return p.endList(start, ProblemNone)
}

func (p *parser) binaryCell(value tensor.Value) Cell {
	if math.Float64bits(value.Float) == math.Float64bits(tensor.MaskedFloat()) {
		return p.textCell(payload.Mask)
	}
	switch value.Kind {
	case tensor.Bool:
		return BoolCell(value.Integer != 0)
	case tensor.Int:
		return IntCell(int64(value.Integer))
	case tensor.Uint:
		return UintCell(value.Integer)
	case tensor.Float32:
		return Float32Cell(float32(value.Float))
	case tensor.Float64:
		return NumberCell(value.Float)
	}
	if !bodyparse.IsText(value.Bytes) {
		return oddCell(ProblemBinary)
	}
	return p.textCell(jsonview.View(value.Bytes))
}

// unclaimed returns the end of binary that no tensor of the list declares as its data.
func unclaimed(list gjson.Result, binary []byte) []byte {
	for t := range tensor.FromJSON(list, binary) {
		binary = binary[len(t.Raw):]
	}
	return binary
}
