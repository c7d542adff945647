/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"cmp"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/jsonview"
	"github.com/sidenote-dev/sidenote/pkg/payload/llm"
)

// parseTaskRequest parses the request to a model that predicts through an LLM API. A row is a document to rank, a text
// to classify, or a series to forecast. The other fields are settings.
func (p *parser) parseTaskRequest(decoder payload.Decoder, request gjson.Result) layouts {
	input := request.Get("input")
	switch {
	case decoder.Operation() == payload.OperationRerank:
		return p.parseDocuments(request)
	case startsWith(input.Raw, "[{"):
		return p.parseRecords(input)
	case input.Type == gjson.String, input.IsArray():
		p.addList("input", input)
		return p.arraySet(false).layouts()
	default:
		return p.parseRequest(request, nil)
	}
}

// parseTaskResponse parses the response of a reranker, classifier or forecaster that uses an LLM API.
func (p *parser) parseTaskResponse(decoder payload.Decoder, response gjson.Result, batchRows int) layouts {
	results := firstList(response, "data", "results", "@this")
	switch {
	case decoder.Protocol() == payload.ProtocolKServeForecast:
		for _, output := range jsonview.Elements(response.Get("outputs")) {
			p.addRecords(output.Get("content"))
		}
		return layouts{preferred: p.records.table()}
	case decoder.Operation() == payload.OperationRerank:
		return p.parseScores(results, batchRows)
	case results.Exists():
		return p.parseBatch(results)
	default:
		return p.parseResponse(response, nil, batchRows)
	}
}

// parseDocuments parses a reranker's request. Each row repeats the query.
func (p *parser) parseDocuments(request gjson.Result) layouts {
	query, documents := rerankInputs(request)
	if !documents.Exists() {
		return noLayout(ProblemFormat)
	}
	// Keep a row for every document, even one without text such as an image, because the reranker's response identifies
	// documents by their position.
	count := max(seriesLength(documents), 1)
	if texts := documents.Get("#.text"); seriesLength(texts) == count {
		documents = texts
	}
	p.addList("query", query)
	p.addList("document", documents)
	if p.hasFailed() {
		return noLayout(p.problem)
	}
	return layouts{preferred: p.arraySet(false).fit(count)}
}

// parseScores puts a reranker's results into the order of its documents. Those beyond top_n have no score.
func (p *parser) parseScores(results gjson.Result, documents int) layouts {
	if !results.Exists() {
		return noLayout(ProblemFormat)
	}
	scores := make([]Cell, documents)
	for _, result := range jsonview.Elements(results) {
		index := result.Get("index")
		if index.Type != gjson.Number || index.Int() < 0 || index.Int() >= int64(documents) {
			return noLayout(ProblemRowCount)
		}
		score := gjson.Parse(cmp.Or(result.Get("relevance_score").Raw, result.Get("score").Raw))
		scores[index.Int()] = p.jsonCell(&score)
	}
	p.addArray(array{name: "score", cells: scores, width: 1})
	return layouts{preferred: p.arraySet(false).join()}
}

// firstList returns the first array that is found at one of the gjson paths.
func firstList(value gjson.Result, paths ...string) gjson.Result {
	for _, path := range paths {
		if list := value.Get(path); list.IsArray() {
			return list
		}
	}
	return gjson.Result{}
}

// rerankInputs returns the query and the documents of a request to a reranker, under any of their names. Either is zero
// if the request lacks it.
func rerankInputs(request gjson.Result) (query, documents gjson.Result) {
	for _, field := range contents.PromptFields {
		switch value := request.Get(field.Name); {
		case value.Type == gjson.Null:
		case field.Role == llm.RoleUser:
			query = value
		case field.Role == "documents":
			documents = value
		}
	}
	return query, documents
}
