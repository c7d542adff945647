/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package flatparquet reads and writes Parquet files that hold a data frame: columns of numbers and strings, without
// nesting. Both directions stream, so memory does not grow with the number of rows.
package flatparquet

// Kind says which field of a [Value] is set.
type Kind uint8

// Values of Kind.
const (
	// Missing is NULL.
	Missing Kind = iota
	// Number is a float64.
	Number
	// Text is a string.
	Text
	// Time stores microseconds since the Unix epoch in Value.Number.
	Time
)

// Value is one cell to write. The zero value is missing.
type Value struct {
	Kind   Kind
	Number float64
	Text   string
}
