/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// Reader turns exchanges into batches. It reuses its memory, so use one for many exchanges, in one goroutine. It holds
// payload, so do not keep it beyond a query. The zero value is ready to use.
type Reader struct {
	// FeatureNames is a comma-separated list that overrides Source.FeatureNames, unless it is empty.
	FeatureNames string
	// MaxCells overrides the package's MaxCells, unless it is 0. A cell takes 32 bytes.
	MaxCells int

	request, response, further parser
	namer                      columnNamer
	batch                      Batch
}

// Source is the exchange that a Reader reads.
type Source struct {
	Decoder           payload.Decoder
	Request, Response payload.Body
	// HasFailed reports that the response is an error, and not a prediction.
	HasFailed bool
	// IsRequestTooLarge reports that the request was omitted for its size, as images often are.
	IsRequestTooLarge bool
	// FeatureNames is a comma-separated list of names. They apply to a request that is one tensor or matrix without
	// column names, and never replace the name of a field or column.
	FeatureNames string
}

// Read returns the rows of an exchange. They and their slices are valid until the next call. Their strings do not
// alias the bodies, and may be kept.
func (r *Reader) Read(source Source) *Batch {
	featureNames := strings.TrimSpace(cmp.Or(r.FeatureNames, source.FeatureNames))
	r.request.maxCells = cmp.Or(r.MaxCells, MaxCells)
	r.response.maxCells = r.request.maxCells
	r.response.envelope.object = gjson.Result{} // A failed response is not parsed.

	source.Request, source.Response = contents.AsParsed(source.Request), source.Response.InUTF8()
	if isStreamOrTokens(source.Response) {
		return r.noRows(ProblemLLM)
	}
	source.Request, source.Response = batchClassification(source.Request, source.Response)
	request := r.request.parse(source.Decoder, source.Request, roleRequest, 0)
	if source.IsRequestTooLarge && request.preferred.problem == ProblemNoBody {
		request = noLayout(ProblemTooLarge)
	}
	mayHaveRows := request.alternative.rowCount > 0 || isUnreadableInput(request.preferred.problem)
	if request.preferred.problem != ProblemNone && !mayHaveRows {
		return r.noRows(request.preferred.problem)
	}
	response := noLayout(ProblemFailed)
	if !source.HasFailed {
		response = r.response.parse(source.Decoder, source.Response, roleResponse, request.batchRows())
	}

	features := chooseFeatures(request, response, countNames(featureNames))
	if isBatchBesideOptions(r.request.leaves(request.record), response) {
		features = r.request.splitRecord(request.record, response.likelyRows())
	}
	// If the inputs differ in length, the batch size is the response's row count, or else the most common length.
	for _, rowCount := range []int{response.likelyRows(), request.likelyRows()} {
		if features.problem == ProblemRagged && request.arrays.hasRowCount(rowCount) {
			features = request.arrays.fit(rowCount)
		}
	}
	if features.problem != ProblemNone {
		return r.outputsAlone(features.problem, response, request.declaredRows)
	}
	outputs := chooseOutputs(response, features.rowCount())
	if isReordered(features, outputs) {
		outputs = table{problem: ProblemRowOrder}
	}

	names := r.namer.name(features, outputs, featureNames)
	featureFrame := features.frame(names.features)
	if featureFrame.Problem != ProblemNone {
		return r.outputsAlone(featureFrame.Problem, response, features.rowCount())
	}
	r.batch = Batch{
		Count:        features.rowCount(),
		Features:     featureFrame,
		Outputs:      outputs.frame(names.outputs),
		NamesProblem: names.problem,
	}
	return &r.batch
}

// isUnreadableInput reports whether problem can result from a valid request that just does not fit a table, such as an
// image, audio or lists of tokens.
func isUnreadableInput(problem Problem) bool {
	switch problem {
	case ProblemHighRank, ProblemNested, ProblemBinary, ProblemRagged, ProblemTooLarge:
		return true
	default:
		return false
	}
}

// outputsAlone returns rows without features, for a request that cannot be read. requestRows is 0 if unknown.
func (r *Reader) outputsAlone(problem Problem, response layouts, requestRows int) *Batch {
	if !isUnreadableInput(problem) {
		return r.noRows(problem)
	}
	// If the request is too large to read, fall back to the response's row count. Do not if the response is a tensor with
	// fractions: [0.1,0.7,0.2] may be the class scores of one image rather than three rows.
	mayBeScores := response.preferred.hasTensorNames && slices.ContainsFunc(response.preferred.cells, isFraction)
	if problem == ProblemTooLarge && !mayBeScores {
		requestRows = cmp.Or(requestRows, response.declaredRows)
	}
	// Try the request's row count first, then a single row, and then the response's own row count.
	var outputs table
	for _, rowCount := range []int{requestRows, 1, response.likelyRows()} {
		if rowCount > 0 && outputs.rowCount() == 0 {
			outputs = chooseOutputs(response, rowCount)
		}
	}
	frame := outputs.frame(r.namer.name(table{}, outputs, "").outputs)
	if frame.Problem != ProblemNone {
		return r.noRows(problem)
	}
	r.batch = Batch{Count: outputs.rowCount(), Features: Frame{Problem: problem}, Outputs: frame}
	return &r.batch
}

func isFraction(cell Cell) bool {
	return cell.Number != math.Trunc(cell.Number)
}

func (r *Reader) noRows(problem Problem) *Batch {
	r.batch = Batch{Features: Frame{Problem: problem}, Outputs: Frame{Problem: problem}}
	return &r.batch
}

// chooseFeatures chooses the layout of a request by the number of rows in the response, and by the number of given
// feature names. The request [1,2,3] is three rows if it has three predictions or one name, and one row if it has one
// prediction or three names.
func chooseFeatures(request, response layouts, nameCount int) table {
	preferred, other := request.preferred, request.alternative
	preferredRows, responseRows := preferred.rowCount(), response.preferred.rowCount()
	if response.preferred.problem == ProblemHighRank {
		responseRows = response.declaredRows
	}
	if other.rowCount == 0 || other.rowCount == preferredRows {
		return preferred
	}

	isOneList := other.rowCount == 1 && len(preferred.columns) == 1 && preferred.acceptsFeatureNames()
	hasNamePerValue := isOneList && nameCount == preferredRows
	alternativesAgree := response.alternative.rowCount == other.rowCount
	// If a CSV request and its response contain only text, both may start with a header, or neither. Their row counts
	// match either way, so the counts cannot decide.
	mayBothLackHeader := alternativesAgree && other.rowCount > preferredRows && response.alternative.isAsLikely
	switch {
	case other.isAsLikely && hasNamePerValue:
		return other.arrange()
	case other.isAsLikely && mayBothLackHeader:
		return table{problem: ProblemAmbiguous}
	case preferred.problem == ProblemNone && responseRows == preferredRows:
		return preferred
	case responseRows == other.rowCount, hasNamePerValue:
		return other.arrange()
	case !other.isAsLikely, isOneList && nameCount == 1:
		return preferred
	case alternativesAgree:
		return other.arrange()
	default:
		return table{problem: ProblemAmbiguous}
	}
}

// chooseOutputs chooses the layout of a response that has as many rows as the request.
func chooseOutputs(response layouts, rowCount int) table {
	switch {
	case response.preferred.rowCount() == rowCount:
		return response.preferred
	case response.alternative.rowCount == rowCount:
		return response.alternative.arrange()
	case response.arrays.hasRowCount(rowCount):
		return response.arrays.fit(rowCount)
	default:
		return table{problem: cmp.Or(response.preferred.problem, ProblemRowCount)}
	}
}
