/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"bytes"
	"iter"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/tensor"
)

// maxObjectDepth limits how many levels of nested objects are flattened into columns.
const maxObjectDepth = 8

// batchFields name the rows of a request in KServe V1, the Open Inference Protocol and MLflow.
var batchFields = []string{"instances", "inputs", "dataframe_records", "dataframe_split"}

// parseJSON parses KServe V1, MLflow, the Open Inference Protocol with or without binary tensors, plain JSON, and
// JSON Lines.
func (p *parser) parseJSON(decoder payload.Decoder, body payload.Body, role bodyRole, batchRows int) layouts {
	document, binary, ok := validDocument(body, role)
	if !ok && decoder.Family() != payload.FamilyLLM {
		document, ok = joinLines(body.Data)
	}
	switch {
	case !ok:
		return noLayout(ProblemMalformed)
	case decoder.Family() == payload.FamilyLLM && role == roleRequest:
		return p.parseTaskRequest(decoder, document)
	case decoder.Family() == payload.FamilyLLM:
		return p.parseTaskResponse(decoder, document, batchRows)
	case role == roleRequest:
		return p.parseRequest(document, binary)
	default:
		return p.parseResponse(document, binary, batchRows)
	}
}

func (p *parser) parseRequest(document gjson.Result, binary []byte) layouts {
	if hasSeveralBatches(document) {
		return noLayout(ProblemSeveralBatches)
	}
	for name, value := range jsonview.Fields(document) {
		switch {
		case value.Type != gjson.JSON:
			continue
		case name == "inputs" && tensor.IsList(value):
			return p.parseTensors(tensor.FromJSON(value, binary))
		case name == "inputs":
			return p.parseInputs(value)
		case name == "instances":
			result := p.parseInputs(value)
			if !startsWith(value.Raw, "[{") {
				// The protocol defines each element as an instance, so [1,2,3] is probably three rows.
				result.alternative.isAsLikely = false
			}
			result.declaredRows = seriesLength(value)
			return result
		case name == "dataframe_records":
			return p.parseRecords(value)
		case name == "dataframe_split":
			return p.parseSplit(value)
		}
	}
	return p.parsePlainRequest(document)
}

// hasSeveralBatches reports whether a request has several envelopes of a protocol: on several lines, in a list, or in one
// object. Servers read the first, the last or all of them, so any choice of rows could be only a part.
func hasSeveralBatches(document gjson.Result) bool {
	countBatches := func(object gjson.Result) (count int) {
		for name, value := range jsonview.Fields(object) {
			if value.Type == gjson.JSON && slices.Contains(batchFields, name) {
				count++
			}
		}
		return count
	}
	if document.IsArray() {
		return countBatches(document.Get("0")) > 0 && countBatches(document.Get("1")) > 0
	}
	return countBatches(document) > 1
}

func (p *parser) parseResponse(document gjson.Result, binary []byte, batchRows int) layouts {
	if !document.IsObject() {
		result := p.parseBatch(document)
		result.isScalar = !document.IsArray()
		return result
	}
	if payload.ReportsError(document, false) {
		return noLayout(ProblemFailed)
	}
	for name, value := range jsonview.Fields(document) {
		switch {
		case name == "outputs" && tensor.IsList(value):
			p.markOutput(document, name)
			return p.parseTensors(tensor.FromJSON(value, binary))
		case name == "outputs", name == "predictions":
			p.markOutput(document, name)
			result := p.parseBatch(value)
			result.declaredRows = seriesLength(value)
			return result
		}
	}
	return p.parsePlainResponse(document, batchRows)
}

// parseInputs is parseBatch with the two forms that only requests have: lists of records, and data frames.
func (p *parser) parseInputs(batch gjson.Result) layouts {
	switch {
	case isListOfRecordLists(batch):
		for _, records := range jsonview.Elements(batch) {
			p.addRecords(records)
		}
		return layouts{preferred: p.records.table()}
	case startsWith(batch.Raw, "[{") && isDataFrameList(batch):
		return p.parseDataFrames(batch)
	default:
		return p.parseBatch(batch)
	}
}

// parseBatch parses a list of records or of rankings, an object of columns, a list of scalars or of lists, or a single
// value.
func (p *parser) parseBatch(batch gjson.Result) layouts {
	switch {
	case isListOfRecordLists(batch):
		for _, ranking := range jsonview.Elements(batch) {
			p.addRanking(ranking)
		}
		return layouts{preferred: p.records.table()}
	case startsWith(batch.Raw, "[{"):
		return p.parseRecords(batch)
	case batch.IsObject():
		for name, list := range p.leaves(batch) {
			p.addList(name, list)
		}
	default:
		p.addList("", batch)
	}
	return p.arraySet(false).layouts()
}

// parseSplit parses MLflow's dataframe_split, whose column names are optional.
func (p *parser) parseSplit(split gjson.Result) layouts {
	data := split.Get("data")
	if !data.IsArray() {
		return noLayout(ProblemMalformed)
	}
	p.addList("", data)
	result := p.arraySet(false).join()
	columns := split.Get("columns")
	if !columns.IsArray() {
		return layouts{preferred: result}
	}
	names := make([]string, 0, len(result.columns))
	for _, name := range jsonview.Elements(columns) {
		if len(names) == MaxColumns {
			return noLayout(ProblemTooLarge)
		}
		names = append(names, name.String())
	}
	return layouts{preferred: result.withHeader(names)}
}

func (p *parser) parseRecords(records gjson.Result) layouts {
	p.addRecords(records)
	return layouts{preferred: p.records.table()}
}

// addRecords adds one row per object.
func (p *parser) addRecords(records gjson.Result) {
	if !records.IsArray() {
		p.fail(ProblemMalformed)
	}
	for _, record := range jsonview.Elements(records) {
		if !record.IsObject() {
			p.fail(ProblemRagged)
		}
		if p.hasFailed() || p.records.isTooLarge {
			return
		}
		p.addRecord(record)
	}
}

func (p *parser) addRecord(record gjson.Result) {
	p.records.startRow()
	for name, value := range p.leaves(record) {
		if startsWith(value.Raw, "[[") && seriesLength(value) == 1 {
			value = value.Get("0") // Such as scikit-learn's probabilities for one row.
		}
		if value.IsArray() {
			start := len(p.cells)
			p.addScalars(value)
			p.records.setList(name, p.endList(start, ProblemNone))
			p.cells = p.cells[:start]
		} else {
			p.records.set(column{name: name, index: noIndex}, p.jsonCell(&value))
		}
		if p.records.isTooLarge {
			return
		}
	}
}

// addRanking adds a ranked list, such as a classifier's labels and scores, as one row. Each field of each element
// becomes a column, such as label_0, score_0 and label_1.
func (p *parser) addRanking(ranking gjson.Result) {
	if !ranking.IsArray() {
		p.fail(ProblemRagged)
	}
	p.records.startRow()
	for i, element := range jsonview.Elements(ranking) {
		if p.hasFailed() || p.records.isTooLarge {
			return
		}
		if !element.IsObject() {
			p.records.set(column{index: i}, p.jsonCell(&element))
			continue
		}
		for name, value := range p.leaves(element) {
			p.records.set(column{name: name, index: i}, p.jsonCell(&value))
		}
	}
}

// leaves yields the scalars and lists within an object, until the parser fails. {"a":{"b":1}} has the leaf a.b. An
// object that is binary or too deep is a leaf too.
func (p *parser) leaves(object gjson.Result) iter.Seq2[string, gjson.Result] {
	return func(yield func(string, gjson.Result) bool) {
		p.yieldLeaves("", object, maxObjectDepth, yield)
	}
}

// yieldLeaves is the recursive part of leaves. It returns false if the iteration must stop.
func (p *parser) yieldLeaves(
	prefix string, object gjson.Result, depth int, yield func(string, gjson.Result) bool,
) bool {
	for name, value := range jsonview.Fields(object) {
		wantsMore := true
		switch {
		case name == "b64": // TensorFlow Serving wraps binary values in it.
			wantsMore = yield(strings.TrimSuffix(prefix, "."), object)
		case !value.IsObject(), depth == 0:
			wantsMore = yield(prefix+name, value)
		case len(prefix)+len(name) > maxNameBytes:
			p.fail(ProblemTooLarge)
		default:
			wantsMore = p.yieldLeaves(prefix+name+".", value, depth-1, yield)
		}
		if !wantsMore || p.hasFailed() {
			return false
		}
	}
	return true
}

// addList adds a scalar, a list of scalars, or a list of lists as an array.
func (p *parser) addList(name string, list gjson.Result) {
	p.addArray(p.parseList(name, list))
}

func (p *parser) parseList(name string, list gjson.Result) array {
	start, width := len(p.cells), 0
	if !startsWith(list.Raw, "[[") {
		p.addScalars(list)
		return array{name: name, cells: p.endList(start, ProblemNone), width: 1, isFlat: true}
	}
	problem := ProblemNone
	for i, row := range jsonview.Elements(list) {
		count := p.addScalars(row)
		if i == 0 {
			width = count
		}
		if !row.IsArray() || count != width {
			problem = ProblemRagged
			break
		}
	}
	a := array{name: name, cells: p.endList(start, problem), width: width}
	if a.problem() == ProblemNested && startsWith(list.Raw, "[[[") {
		return oddArray(name, ProblemHighRank)
	}
	return a
}

// addScalars adds a scalar or a list of scalars to p.cells, and returns the number of new cells.
func (p *parser) addScalars(list gjson.Result) int {
	start := len(p.cells)
	if !list.IsArray() {
		p.addCell(p.jsonCell(&list))
	} else if !p.addNumbers(list.Raw) {
		list.ForEach(func(_, element gjson.Result) bool { return p.addCell(p.jsonCell(&element)) })
	}
	return len(p.cells) - start
}

func (p *parser) jsonCell(value *gjson.Result) Cell {
	switch value.Type {
	case gjson.Number:
		if isLargeInteger(value.Raw, value.Num) {
			return p.textCell(value.Raw)
		}
		return NumberCell(value.Num)
	case gjson.String:
		return p.textCell(value.Str)
	case gjson.True, gjson.False:
		return BoolCell(value.Type == gjson.True)
	case gjson.JSON:
		if value.IsObject() && value.Get("b64").Exists() {
			return oddCell(ProblemBinary)
		}
		return oddCell(ProblemNested)
	}
	return Cell{}
}

// validDocument returns the JSON of a body if it is valid, and the binary data after it. gjson skips what it does not
// understand, which would move values into other columns. Bytes that no tensor claims make the body invalid.
func validDocument(body payload.Body, role bodyRole) (document gjson.Result, binary []byte, ok bool) {
	text := strings.TrimLeft(jsonview.View(body.Data), jsonview.LeadingSpace)
	if jsonview.IsValid(text) {
		return gjson.Parse(text), nil, true
	}
	header, binary := tensor.SplitBinary(body.Data, body.JSONBytes)
	text = jsonview.ReplaceNonFinite(strings.TrimLeft(jsonview.View(header), jsonview.LeadingSpace))
	if !jsonview.IsValid(text) {
		return gjson.Result{}, nil, false
	}
	document = gjson.Parse(text)
	unclaimed := unclaimed(document.Get(tensor.ListField(role == roleRequest)), binary)
	return document, binary, len(bytes.TrimSpace(unclaimed)) == 0
}

// joinLines returns JSON Lines as a list with one element for each line that is not blank.
func joinLines(data []byte) (list gjson.Result, ok bool) {
	var joined strings.Builder
	separator := "["
	for line := range strings.Lines(strings.TrimLeft(jsonview.View(data), jsonview.LeadingSpace)) {
		if line = jsonview.ReplaceNonFinite(strings.TrimSpace(line)); line == "" {
			continue
		}
		if !jsonview.IsValid(line) {
			return gjson.Result{}, false
		}
		joined.WriteString(separator + line)
		separator = ","
	}
	return gjson.Parse(joined.String() + "]"), true
}

// startsWith reports whether JSON begins with the given brackets, with any white space between them. "[{" is a list
// whose first element is an object.
func startsWith(text, brackets string) bool {
	for i := range len(brackets) {
		rest, found := strings.CutPrefix(strings.TrimLeft(text, jsonview.LeadingSpace), brackets[i:i+1])
		if !found {
			return false
		}
		text = rest
	}
	return true
}

// isListOfRecordLists reports whether the first element of a list that is not [] is a list of objects. A tagger answers
// [] for a text without entities.
func isListOfRecordLists(list gjson.Result) bool {
	if !startsWith(list.Raw, "[[]") {
		return startsWith(list.Raw, "[[{")
	}
	for _, element := range jsonview.Elements(list) {
		if !startsWith(element.Raw, "[]") {
			return startsWith(element.Raw, "[{")
		}
	}
	return false
}
