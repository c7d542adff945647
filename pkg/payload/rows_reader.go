/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package payload

// RowReader turns exchanges into Rows. It reuses its memory, so use one for many exchanges, in one goroutine. It holds
// payload, so do not keep it beyond a query. The zero value is ready to use.
type RowReader struct {
	// FeatureNames is a comma-separated list that takes the place of RowSource.FeatureNames, unless it is empty.
	FeatureNames string

	rows Rows
}

// RowSource is the exchange that a RowReader reads.
type RowSource struct {
	Decoder           Decoder
	Request, Response Body
	// HasFailed reports that the response is an error, and not a prediction.
	HasFailed bool
	// FeatureNames is a comma-separated list of names for features that have only positions in the request.
	FeatureNames string
}

// Read returns the rows of an exchange. They and their slices are valid until the next call. Their strings do not
// alias the bodies, and may be kept.
func (r *RowReader) Read(RowSource) *Rows {
	r.rows = Rows{Features: Frame{Problem: ProblemFormat}, Outputs: Frame{Problem: ProblemFormat}}
	return &r.rows
}
