/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/internal/rawjson"
	"github.com/sidenote-dev/sidenote/pkg/payload/internal/tensor"
)

// maxRecordDepth limits the objects within a record.
const maxRecordDepth = 8

// readJSON reads KServe V1, MLflow, and the Open Inference Protocol with or without binary tensors.
func (b *frameBuilder) readJSON(body payload.Body) {
	document, binary, ok := b.parseJSON(body)
	if !ok {
		b.fail(ProblemMalformed)
		return
	}
	if document.IsArray() && !b.isRequest {
		b.readBatch(document)
		return
	}

	problem := ProblemFormat
	for name, value := range rawjson.Fields(document) {
		isTensors := b.isRequest && name == "inputs" || !b.isRequest && name == "outputs"
		switch {
		case isTensors && isOpenInference(value):
			b.readTensors(tensor.FromJSON(value, binary))
		case !b.isRequest && (isTensors || name == "predictions"):
			b.readBatch(value)
		case !b.isRequest:
			continue
		case name == "messages", name == "prompt", name == "text_input":
			problem = ProblemLLM
			continue
		case value.Type != gjson.JSON:
			continue
		case name == "inputs":
			b.readBatch(value)
		case name == "instances":
			b.readBatch(value)
			// The protocol defines each element as an instance.
			b.isAmbiguous = b.isAmbiguous && b.tensors == 0
		case name == "dataframe_records":
			b.readRecords(value)
		case name == "dataframe_split":
			b.readSplit(value)
		default:
			continue
		}
		return
	}
	b.fail(problem)
}

// parseJSON returns a valid document, and the binary data after it. gjson skips what it does not understand, which
// would move values into other columns.
func (b *frameBuilder) parseJSON(body payload.Body) (document gjson.Result, binary []byte, ok bool) {
	if text := strings.TrimLeft(rawjson.View(body.Data), rawjson.LeadingSpace); rawjson.IsValid(text) {
		return gjson.Parse(text), nil, true
	}
	header, binary := tensor.SplitBinary(body.Data, body.JSONBytes)
	b.json = appendWithNulls(b.json[:0], strings.TrimLeft(rawjson.View(header), rawjson.LeadingSpace))
	if !rawjson.IsValid(rawjson.View(b.json)) {
		return gjson.Result{}, nil, false
	}
	return gjson.Parse(rawjson.View(b.json)), binary, true
}

// appendWithNulls appends JSON with null in place of the NaN and the infinities that Python writes.
func appendWithNulls(target []byte, text string) []byte {
	var scanner rawjson.StringScanner
	copied := 0
	for i := 0; i < len(text); i++ {
		if c := text[i]; scanner.Step(c) || c != 'N' && c != 'I' && c != '-' {
			continue
		}
		for _, word := range [...]string{"NaN", "Infinity", "-Infinity"} {
			if strings.HasPrefix(text[i:], word) {
				target = append(append(target, text[copied:i]...), "null"...)
				copied = i + len(word)
				i = copied - 1
				break
			}
		}
	}
	return append(target, text[copied:]...)
}

// firstElement returns the text of an array from its first element on, without reading it, and "" for another value.
func firstElement(array string) string {
	rest, isArray := strings.CutPrefix(array, "[")
	if !isArray {
		return ""
	}
	return strings.TrimLeft(rest, rawjson.LeadingSpace)
}

func isOpenInference(tensors gjson.Result) bool {
	first := firstElement(tensors.Raw)
	if !strings.HasPrefix(first, "{") {
		return false
	}
	return gjson.Get(first, "datatype").Type == gjson.String && gjson.Get(first, "shape").IsArray()
}

// readBatch reads a list of scalars, of lists or of records, an object of columns, or a single value.
func (b *frameBuilder) readBatch(batch gjson.Result) {
	first := firstElement(batch.Raw)
	switch {
	case batch.IsObject():
		b.readColumns("", batch, maxRecordDepth)
		b.endTensors()
	case b.isRequest && strings.HasPrefix(firstElement(first), "{"):
		for _, records := range rawjson.Elements(batch) {
			b.readRecords(records)
		}
	case !strings.HasPrefix(first, "{"):
		b.readList("", batch)
		b.endTensors()
	case b.isRequest && b.reading == usualReading && hasOnlySeries(batch):
		b.readFrames(batch)
	default:
		b.readRecords(batch)
	}
}

func (b *frameBuilder) readColumns(prefix string, columns gjson.Result, depth int) {
	for name, value := range rawjson.Fields(columns) {
		switch {
		case b.hasFailed():
			return
		case name == "b64":
			b.fail(ProblemBinary)
		case !value.IsObject():
			b.readList(prefix+name, value)
		case depth == 0, len(prefix)+len(name) > maxNameBytes:
			b.fail(ProblemTooLarge)
		default:
			b.readColumns(prefix+name+".", value, depth-1)
		}
	}
}

// readList reads a scalar, a list of scalars, or a list of lists as a tensor.
func (b *frameBuilder) readList(name string, list gjson.Result) {
	start := len(b.placed)
	if !strings.HasPrefix(firstElement(list.Raw), "[") {
		b.addScalars(list)
		b.endTensor(name, start, 1, true)
		return
	}
	width := 0
	for i, row := range rawjson.Elements(list) {
		rowStart := len(b.placed)
		b.addScalars(row)
		if i == 0 {
			width = len(b.placed) - rowStart
		}
		if !row.IsArray() || len(b.placed)-rowStart != width {
			b.fail(ProblemRagged)
		}
		if b.hasFailed() {
			return
		}
	}
	b.endTensor(name, start, width, false)
}

// addScalars adds a scalar or a list of scalars.
func (b *frameBuilder) addScalars(list gjson.Result) {
	if !list.IsArray() {
		b.addElement(b.jsonCell(&list))
		return
	}
	list.ForEach(func(_, element gjson.Result) bool {
		b.addElement(b.jsonCell(&element))
		return !b.hasFailed()
	})
}

func (b *frameBuilder) jsonCell(value *gjson.Result) Cell {
	switch value.Type {
	case gjson.Number:
		return b.decimalCell(value.Num, value.Raw)
	case gjson.String:
		return b.textCell(value.Str)
	case gjson.True, gjson.False:
		return boolCell(value.Type == gjson.True)
	case gjson.JSON:
		if value.IsObject() && value.Get("b64").Exists() {
			b.fail(ProblemBinary)
		}
		b.fail(ProblemHighRank)
	}
	return Cell{}
}

// readRecords appends one row per object.
func (b *frameBuilder) readRecords(records gjson.Result) {
	if !records.IsArray() {
		b.fail(ProblemMalformed)
	}
	for _, record := range rawjson.Elements(records) {
		if !record.IsObject() {
			b.fail(ProblemRagged)
		}
		b.rows++
		b.nextColumn = 0
		b.readRecord("", record, maxRecordDepth)
		if b.rows*max(len(b.columns), 1) > MaxCells {
			b.fail(ProblemTooLarge)
		}
		if b.hasFailed() {
			return
		}
	}
}

func (b *frameBuilder) readRecord(prefix string, record gjson.Result, depth int) {
	row := b.rows - 1
	for name, value := range rawjson.Fields(record) {
		switch {
		case b.hasFailed():
			return
		case name == "b64":
			b.fail(ProblemBinary)
		case value.Type != gjson.JSON:
			b.place(row, b.findColumn(prefix+name, wholeField), b.jsonCell(&value))
		case value.IsArray():
			b.readVector(row, prefix+name, value)
		case depth == 0, len(prefix)+len(name) > maxNameBytes:
			b.fail(ProblemTooLarge)
		default:
			b.readRecord(prefix+name+".", value, depth-1)
		}
	}
}

// readVector reads a list within a record. A list of one value is that value, as in a tensor of the shape [n,1].
func (b *frameBuilder) readVector(row int, name string, vector gjson.Result) {
	isSingle := countValues(vector) == 1
	for index, element := range rawjson.Elements(vector) {
		if isSingle {
			index = wholeField
		}
		b.place(row, b.findColumn(name, index), b.jsonCell(&element))
		if b.hasFailed() {
			return
		}
	}
}

func countValues(container gjson.Result) int {
	count := 0
	container.ForEach(func(_, _ gjson.Result) bool {
		count++
		return true
	})
	return count
}

// hasOnlySeries reports whether each object of a list has fields of one length, which are lists or, as pandas writes
// them, objects with row numbers as keys.
func hasOnlySeries(frames gjson.Result) bool {
	for _, frame := range rawjson.Elements(frames) {
		length := 0
		for _, series := range rawjson.Fields(frame) {
			isNumbered := series.IsObject() && isRowNumber(rawjson.FirstKey([]byte(series.Raw[:min(len(series.Raw), 64)])))
			if !series.IsArray() && !isNumbered {
				return false
			}
			count := countValues(series)
			if count == 0 || length > 0 && count != length {
				return false
			}
			length = count
		}
		if length == 0 {
			return false
		}
	}
	return true
}

func isRowNumber(key string) bool {
	return key != "" && strings.Trim(key, "0123456789") == ""
}

// readFrames reads objects of columns, and puts one below the other. That is how KServe's own servers take named
// features, whereas for TensorFlow Serving each object is one row with lists in it.
func (b *frameBuilder) readFrames(frames gjson.Result) {
	count := 0
	for _, frame := range rawjson.Elements(frames) {
		count++
		firstRow := b.rows
		b.nextColumn = 0
		// pandas aligns columns by these keys, so positions are right only if all columns agree in them.
		var rowKeys []string
		for name, series := range rawjson.Fields(frame) {
			row, position := firstRow, b.findColumn(name, wholeField)
			series.ForEach(func(key, element gjson.Result) bool {
				switch index := row - firstRow; {
				case key.Type != gjson.String:
				case index == len(rowKeys):
					rowKeys = append(rowKeys, key.Str)
				case rowKeys[index] != key.Str:
					b.fail(ProblemAmbiguous)
				}
				b.place(row, position, b.jsonCell(&element))
				row++
				return !b.hasFailed()
			})
			if b.hasFailed() {
				return
			}
		}
	}
	b.otherRows = count
	b.isAmbiguous = len(b.columns) == 1
}

// readSplit reads MLflow's dataframe_split, whose column names are optional.
func (b *frameBuilder) readSplit(split gjson.Result) {
	data := split.Get("data")
	if !data.IsArray() {
		b.fail(ProblemMalformed)
		return
	}
	b.readList("", data)
	names := split.Get("columns")
	if b.hasFailed() || !names.IsArray() {
		return
	}
	width := len(b.columns)
	b.columns = b.columns[:0]
	for _, name := range rawjson.Elements(names) {
		b.addColumns(name.String(), 1)
	}
	if len(b.columns) != width {
		b.fail(ProblemRagged)
	}
	b.dropNumberedNames()
}
