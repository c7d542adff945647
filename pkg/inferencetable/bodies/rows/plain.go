/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
)

// parsePlainRequest parses JSON without the envelope of a protocol, as applications on FastAPI or Flask take it.
func (p *parser) parsePlainRequest(document gjson.Result) layouts {
	switch {
	case hasLLMField(document), document.IsArray() && hasLLMField(document.Get("0")):
		return noLayout(ProblemLLM)
	case document.IsArray():
		return p.parseInputs(document)
	default:
		return p.parseObject(document)
	}
}

// parsePlainResponse parses an object without the envelope of a protocol. In the answer to a batch, the lists with one
// element per row are the outputs. The other fields, such as a count or a version, describe the whole batch.
func (p *parser) parsePlainResponse(object gjson.Result, batchRows int) layouts {
	if startsWith(object.Raw, `{"explanations"`) { // KServe's :explain must not mix with the predictions.
		return noLayout(ProblemFormat)
	}
	if batchRows == 0 {
		return p.parseObject(object)
	}
	for name, value := range p.leaves(object) {
		switch {
		case !value.IsArray() || seriesLength(value) != batchRows:
		case startsWith(value.Raw, "[{"):
			p.envelope.outputs = nil // The records replace the lists before them.
			p.markOutput(object, name)
			return p.parseRecords(value)
		default:
			p.markOutput(object, name)
			p.addList(name, value)
		}
	}
	if len(p.arrays) == 0 {
		return p.parseObject(object)
	}
	return layouts{preferred: p.arraySet(false).join()}
}

// parseObject parses an object that wraps a list of records, has columns of the same length, or else is one record.
func (p *parser) parseObject(object gjson.Result) layouts {
	var last gjson.Result
	fieldCount, hasOnlyLists := 0, true
	for _, value := range jsonview.Fields(object) {
		last = value
		fieldCount++
		hasOnlyLists = hasOnlyLists && value.IsArray()
	}
	switch {
	case fieldCount == 1 && startsWith(last.Raw, "[{"):
		return p.parseRecords(last)
	case hasOnlyLists && isDataFrame(object):
		return p.parseBatch(object)
	default:
		p.addRecord(object)
		return layouts{preferred: p.records.table(), record: object}
	}
}

// isBatchBesideOptions reports whether a record, such as {"texts":["a","b"],"language":"en"}, has a list with one
// element for each row of the response.
func isBatchBesideOptions(fields iter.Seq2[string, gjson.Result], response layouts) bool {
	rowCount := response.likelyRows()
	if rowCount == 0 || response.record.Exists() || response.isScalar {
		return false
	}
	for _, value := range fields {
		if !value.IsArray() || seriesLength(value) != rowCount {
			continue
		}
		// A flat list is ambiguous: unlike records or a matrix, it could also be the features of a single row.
		isFlat := value.Get("0").Type != gjson.JSON
		if !isFlat || (rowCount > 1 && !isProbabilities(response.preferred)) {
			return true
		}
	}
	return false
}

// isProbabilities reports whether a table is one column of fractions that add up to 1, as a classifier's answer to one
// row does.
func isProbabilities(t table) bool {
	const roundingError = 1e-3
	sum := 0.0
	for _, cell := range t.cells {
		sum += cell.Number
	}
	return len(t.columns) == 1 && slices.ContainsFunc(t.cells, isFraction) && math.Abs(sum-1) < roundingError
}

// splitRecord parses an object such as {"texts":["a","b"],"lang":"en"} again, as rowCount rows that repeat the scalars.
func (p *parser) splitRecord(record gjson.Result, rowCount int) table {
	for name, value := range p.leaves(record) {
		if startsWith(value.Raw, "[{") && seriesLength(value) == rowCount {
			p.records.reset(p.maxCells)
			p.addColumns(name, p.parseRecords(value).preferred)
		} else {
			p.addList(name, value)
		}
	}
	if p.hasFailed() {
		return table{problem: p.problem}
	}
	return p.arraySet(false).fit(rowCount)
}

// addColumns adds each column of a table as an array. A table with a problem becomes a single oddArray.
func (p *parser) addColumns(name string, t table) {
	if t.problem != ProblemNone {
		p.addArray(oddArray(name, t.problem))
	}
	for i, columnName := range formatNames(t.columns, "feature") {
		start := len(p.cells)
		for row := range t.rowCount() {
			p.addCell(t.cells[row*len(t.columns)+i])
		}
		p.addArray(array{name: columnName, cells: p.cells[start:], width: 1})
	}
}

// hasLLMField reports whether a request that has no known protocol is meant for a language model or its tokenizer. The
// type of a value counts, because a feature can have the same name: "messages": 12.
func hasLLMField(request gjson.Result) bool {
	for name, value := range jsonview.Fields(request) {
		switch name {
		case "messages", "prompt", "text_input", "inputs", "sampling_params", "tokens":
			if value.Type == gjson.String || value.Type == gjson.JSON {
				return true
			}
		}
	}
	return false
}

// batchClassification turns the bodies of a Hugging Face text classifier into a batch of one text, and returns other
// bodies unchanged. Text generation and embeddings take the same request, {"inputs":"Hi"}, so the response must show
// labels and scores. Text Embeddings Inference answers with a list of them, and the Inference API nests that list.
func batchClassification(request, response payload.Body) (_, _ payload.Body) {
	question, answer := jsonview.View(request.Data), jsonview.View(response.Data)
	isFlat := startsWith(answer, "[{")
	if !isFlat && !startsWith(answer, "[[{") {
		return request, response
	}
	first := gjson.Parse(answer[strings.IndexByte(answer, '{'):])
	isClass := first.Get("label").Exists() && first.Get("score").Exists()
	text := gjson.Get(question, "inputs")
	if !isClass || text.Type != gjson.String || !jsonview.IsValid(question) {
		return request, response
	}
	request.Data = []byte(`{"inputs":[` + text.Raw + "]}")
	if isFlat {
		response.Data = []byte("[" + answer + "]")
	}
	return request, response
}

// isStreamOrTokens reports whether a response is a stream of events, or comes from a tokenizer. The requests for both
// can look like a record: {"content":"Hi"}.
func isStreamOrTokens(response payload.Body) bool {
	return response.Kind() == bodyparse.Events || startsWith(jsonview.View(response.Data), `{"tokens":[`)
}
