/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package rows reads the exchanges of predictive models as tables: one row per instance, with its features and outputs.
// It reads KServe V1, the Open Inference Protocol, MLflow, CSV, plain JSON and JSON Lines. Bodies are untrusted, and
// the package does no I/O.
package rows

import "strconv"

// CellKind is the kind of a Cell.
type CellKind uint8

// The kinds of cells.
const (
	// CellMissing is a missing value: null, NaN, an infinity, an absent field or an empty CSV field.
	CellMissing CellKind = iota
	CellNumber
	CellCategory
	// cellOdd marks an unreadable value, with the Problem as its Category. Its column is omitted from the Frame.
	cellOdd
)

// Cell is the value of one feature or output in one row. A boolean is the number 0 or 1. An integer from 2^53 on,
// which is usually an ID, is a category, so that it keeps its digits.
type Cell struct {
	Kind CellKind
	// IsRedacted is true if Category contains a redaction placeholder, so the original may have been a number. A Reader
	// never sets this field; its caller does.
	IsRedacted bool
	// Number is the value of a CellNumber. It is never NaN or infinite.
	Number float64
	// Category is the value of a CellCategory. It is valid UTF-8.
	Category string
}

// String returns the value as it would be written in CSV.
func (c Cell) String() string {
	if c.Kind != CellNumber {
		return c.Category
	}
	if size := max(c.Number, -c.Number); size != 0 && (size < 1e-6 || size >= 1e21) {
		return strconv.FormatFloat(c.Number, 'g', -1, 64)
	}
	return strconv.FormatFloat(c.Number, 'f', -1, 64)
}

// Problem is why a part of an exchange could not be read as rows. It is one of a few phrases without any payload, and
// reads well after a count and a colon.
type Problem string

// The reasons why a request, a response or the configured feature names cannot be used.
const (
	ProblemNone Problem = ""
	// ProblemLLM is LLM or AI agent traffic, which is not tabular. Classifiers, rerankers and forecasters that use an
	// LLM API are exempt: see [contents.Predicts].
	ProblemLLM Problem = "LLM or agent traffic"
	// ProblemNoBody is a body that is empty, was omitted, or has not arrived.
	ProblemNoBody Problem = "no body stored"
	// ProblemFormat is a body that is not JSON, CSV or a message of the Open Inference Protocol.
	ProblemFormat Problem = "unknown format"
	// ProblemMalformed is a body that is truncated, is syntactically invalid, does not match its declared shape, or has
	// bytes after its end.
	ProblemMalformed Problem = "malformed body"
	// ProblemHighRank is a tensor with more than one dimension per row.
	ProblemHighRank Problem = "image or other tensor of high rank"
	// ProblemNested is a list or an object in the place of a value.
	ProblemNested Problem = "nested lists or objects"
	// ProblemBinary is a file, or a value that is not text.
	ProblemBinary Problem = "image or other binary value"
	// ProblemRagged is rows or columns of different lengths.
	ProblemRagged Problem = "rows or columns of different lengths"
	// ProblemSeveralBatches is a body with more than one request of a protocol in it.
	ProblemSeveralBatches Problem = "several requests in one body"
	// ProblemEmpty is a batch without rows or columns.
	ProblemEmpty Problem = "empty batch"
	// ProblemTooLarge is a body beyond MaxColumns or MaxCells, or with a name of more than 1 KiB.
	ProblemTooLarge Problem = "too many values"
	// ProblemAmbiguous is a body that can be read as a table in two ways, such as a flat list that may be one row or
	// one column, when neither the response nor the feature names show which is right.
	ProblemAmbiguous Problem = "unclear number of rows"

	// ProblemFailed is the response to a request that failed.
	ProblemFailed Problem = "failed request"
	// ProblemRowCount is a response with another number of rows than its request.
	ProblemRowCount Problem = "response with another number of rows"
	// ProblemRowOrder is a response that names the rows of its request in another order.
	ProblemRowOrder Problem = "response with its rows in another order"

	// ProblemNameCount means that the number of configured feature names differs from the number of features.
	ProblemNameCount Problem = "wrong number of feature names"
	// ProblemNameInvalid is a list of given names in which one is empty, repeated or longer than 1 KiB.
	ProblemNameInvalid Problem = "empty, repeated or overlong feature name"
)

// The bounds of a Frame.
const (
	MaxColumns = 4096
	MaxCells   = 1 << 20
)

// Frame is the features or the outputs of a batch.
type Frame struct {
	// Names has one name per column. Names are not empty, and are unique among the features and outputs together. The
	// slice must not be modified.
	Names []string
	// Cells is in row-major order.
	Cells []Cell
	// Problem is why the frame has no columns. Its values are then unknown, which is not the same as missing.
	Problem Problem
	// Omitted lists the columns that cannot be read. The others keep their names. If none can be read, it is empty
	// and Problem is set.
	Omitted []Omission
}

// Omission is an unreadable column in an otherwise readable frame. A list or a tensor counts as one column.
type Omission struct {
	Name    string
	Problem Problem
}

// Row returns the cells of a row, one per name.
func (f *Frame) Row(i int) []Cell {
	return f.Cells[i*len(f.Names) : (i+1)*len(f.Names)]
}

// Batch is an exchange as a table, with one row per instance.
//
// Features without names are feature_0, feature_1 and so on. An output without a name is prediction, and several are
// prediction_0 and so on. The columns of a named tensor or list are NAME_0 and so on, and the fields of a nested object
// NAME.FIELD. A repeated name gets the suffix _2, and an output with the name of a feature gets the prefix output_.
//
// Records name their fields in any order, and may leave some out, so match the columns of two exchanges by name.
type Batch struct {
	// Count is the number of rows. It is 0 if and only if neither Features nor Outputs could be read. Both then report
	// the same Problem.
	Count int
	// Features and Outputs each have Count rows, or else a Problem. The rows of an image classifier have only outputs.
	Features, Outputs Frame
	// NamesProblem is why the configured FeatureNames were not applied. The features are then named by position.
	NamesProblem Problem
}
