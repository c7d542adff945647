/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"iter"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload/internal/rawjson"
	"github.com/sidenote-dev/sidenote/pkg/payload/internal/tensor"
)

// readProtobuf reads a ModelInferRequest or a ModelInferResponse.
func (b *frameBuilder) readProtobuf(data []byte) {
	message := tensor.ParseProtobuf(data, b.isRequest)
	if message.IsMalformed {
		b.fail(ProblemMalformed)
		return
	}
	b.readTensors(message.Tensors())
}

// readTensors reads the tensors of the Open Inference Protocol.
func (b *frameBuilder) readTensors(tensors iter.Seq[tensor.Tensor]) {
	const maxRank = 2
	b.hasTensorNames = true
	for t := range tensors {
		start := len(b.placed)
		switch {
		case len(t.Shape) > maxRank:
			b.fail(ProblemHighRank)
		case t.IsMalformed():
			b.fail(ProblemMalformed)
		case t.IsBinary:
			b.addValues(t.Values())
		default:
			b.addJSONData(t.Datatype, t.JSON)
		}
		b.endShapedTensor(t.Name, t.Shape, start)
		if b.hasFailed() {
			return
		}
	}
	b.endTensors()
}

// endShapedTensor checks the elements from start on against the shape. MLServer allows -1 for the number of rows.
func (b *frameBuilder) endShapedTensor(name string, shape []int64, start int) {
	count := int64(len(b.placed) - start)
	rows, width := int64(1), int64(1)
	if len(shape) > 0 {
		rows = shape[0]
	}
	if len(shape) > 1 {
		width = shape[1]
	}
	switch {
	case count == 0 && (rows == 0 || width == 0):
		b.fail(ProblemEmpty)
	case width <= 0, count%width != 0, rows != -1 && rows != count/width:
		b.fail(ProblemMalformed)
	default:
		b.endTensor(name, start, int(width), len(shape) <= 1)
	}
}

// addJSONData adds the elements of a tensor, which are flat or nested by row.
func (b *frameBuilder) addJSONData(datatype string, data gjson.Result) {
	start := len(b.placed)
	if strings.HasPrefix(firstElement(data.Raw), "[") {
		for _, row := range rawjson.Elements(data) {
			b.addScalars(row)
		}
	} else {
		b.addScalars(data)
	}
	if datatype != "FP32" && datatype != "FP16" {
		return
	}
	// NumPy's tolist writes the float32 5.1 as 5.099999904632568.
	for i := start; i < len(b.placed); i++ {
		cell := &b.placed[i].Cell
		if narrow := float32(cell.Number); cell.Kind == CellNumber && float64(narrow) == cell.Number {
			*cell = float32Cell(narrow)
		}
	}
}

func (b *frameBuilder) addValues(values iter.Seq[tensor.Value]) {
	for value := range values {
		b.addElement(b.binaryCell(value))
		if b.hasFailed() {
			return
		}
	}
}

func (b *frameBuilder) binaryCell(value tensor.Value) Cell {
	switch value.Kind {
	case tensor.Bool:
		return boolCell(value.Integer != 0)
	case tensor.Int:
		return intCell(int64(value.Integer))
	case tensor.Uint:
		return uintCell(value.Integer)
	case tensor.Float32:
		return float32Cell(float32(value.Float))
	case tensor.Float64:
		return numberCell(value.Float)
	}
	if !rawjson.IsText(value.Bytes) {
		b.fail(ProblemBinary)
		return Cell{}
	}
	return b.textCell(rawjson.View(value.Bytes))
}
