/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rows

import (
	"cmp"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/internal/rawjson"
)

// Reader turns exchanges into batches. It reuses its memory, so use one for many exchanges, in one goroutine. It holds
// payload, so do not keep it beyond a query. The zero value is ready to use.
type Reader struct {
	// FeatureNames is a comma-separated list that takes the place of Source.FeatureNames, unless it is empty.
	FeatureNames string

	features, outputs frameBuilder
	namer             columnNamer
	batch             Batch
}

// Source is the exchange that a Reader reads.
type Source struct {
	Decoder           payload.Decoder
	Request, Response payload.Body
	// HasFailed reports that the response is an error, and not a prediction.
	HasFailed bool
	// FeatureNames is a comma-separated list of names. They apply to a request that is one tensor or matrix without
	// column names, and never replace the name of a field or column.
	FeatureNames string
}

// Read returns the rows of an exchange. They and their slices are valid until the next call. Their strings do not
// alias the bodies, and may be kept.
func (r *Reader) Read(source Source) *Batch {
	givenNames := strings.TrimSpace(cmp.Or(r.FeatureNames, source.FeatureNames))
	features, outputs := &r.features, &r.outputs
	features.isRequest = true

	features.read(source.Decoder, source.Request, usualReading)
	if features.problem != ProblemNone && features.otherRows == 0 {
		return r.noRows(features.problem)
	}
	if source.HasFailed {
		outputs.reset(usualReading)
		outputs.fail(ProblemFailed)
	} else {
		outputs.read(source.Decoder, source.Response, usualReading)
	}

	switch chooseReading(features, outputs, countNames(givenNames)) {
	case otherReading:
		features.read(source.Decoder, source.Request, otherReading)
	case unknownReading:
		features.fail(ProblemAmbiguous)
	}
	if features.problem != ProblemNone {
		return r.noRows(features.problem)
	}

	if !outputs.hasRows(features.rows) && outputs.otherRows == features.rows {
		outputs.read(source.Decoder, source.Response, otherReading)
	}
	if outputs.rows != features.rows {
		outputs.fail(ProblemRowCount)
	}

	names := r.namer.name(features, outputs, givenNames)
	r.batch = Batch{
		Count:        features.rows,
		Features:     features.frame(names.features),
		Outputs:      outputs.frame(names.outputs),
		NamesProblem: names.problem,
	}
	return &r.batch
}

func (r *Reader) noRows(problem Problem) *Batch {
	r.batch = Batch{Features: Frame{Problem: problem}, Outputs: Frame{Problem: problem}}
	return &r.batch
}

// reading selects between the two ways in which some bodies can be read:
//
//	body                  usual reading               other reading
//	flat lists            each is a column            together they are one row
//	records of lists      each is a batch of columns  each is one row
//	CSV                   by the look of line 1       with a header instead of without, or the reverse
type reading int

const (
	usualReading reading = iota
	otherReading
	unknownReading
)

// chooseReading decides how to read a request, from the usual readings of both bodies and the number of given names.
func chooseReading(features, outputs *frameBuilder, nameCount int) reading {
	if features.otherRows == 0 || features.hasRows(features.otherRows) {
		return usualReading
	}
	isOneList := features.otherRows == 1 && len(features.columns) == 1 && features.takesNames()
	hasNamePerValue := isOneList && nameCount == features.rows
	// Two tables of text agree in their number of rows whether both have a header or neither.
	mayBothLackHeader := features.otherRows > features.rows && outputs.otherRows == features.otherRows
	switch {
	case features.isAmbiguous && hasNamePerValue:
		return otherReading
	case features.isAmbiguous && outputs.isAmbiguous && mayBothLackHeader:
		return unknownReading
	case features.problem == ProblemNone && outputs.hasRows(features.rows):
		return usualReading
	case outputs.hasRows(features.otherRows), hasNamePerValue:
		return otherReading
	case !features.isAmbiguous, isOneList && nameCount == 1:
		return usualReading
	case outputs.otherRows == features.otherRows:
		return otherReading
	default:
		return unknownReading
	}
}

// read replaces the contents of the builder with a body. The body's shape decides its format, because custom servers
// accept the usual formats at any path.
func (b *frameBuilder) read(d payload.Decoder, body payload.Body, how reading) {
	b.reset(how)
	switch {
	case d.Family() == payload.FamilyLLM, d.Family() == payload.FamilyAgent:
		b.fail(ProblemLLM)
	case len(body.Data) == 0:
		b.fail(ProblemNoBody)
	case d.IsGRPCInfer():
		b.readProtobuf(body.Data)
	case body.IsCSV():
		b.readCSV(body.Data)
	case rawjson.StartsWithContainer(rawjson.View(body.Data)):
		b.readJSON(body)
	case body.IsForm(), !rawjson.IsText(body.Data):
		b.fail(ProblemBinary)
	default:
		b.fail(ProblemFormat)
	}
	if b.rows == 0 || len(b.columns) == 0 {
		b.fail(ProblemEmpty)
	}
}
