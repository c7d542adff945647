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
	// Missing is NULL or NaN.
	Missing Kind = iota
	// Number is any integer, floating-point or decimal number.
	Number
	// Text is a string.
	Text
	// Boolean has the Number 1 for true, and 0 for false.
	Boolean
	// Time has the microseconds since 1970 as its Number. It is only written.
	Time
)

// Value is one cell. The zero value is missing.
type Value struct {
	Kind   Kind
	Number float64
	Text   string
}
