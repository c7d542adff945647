/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tensor

import "math"

// maskedBits is a quiet NaN whose payload survives a conversion to float32 and back.
const maskedBits = 0x7ff8_2a2a_0000_0000

// MaskedFloat returns the NaN that replaces a redacted element. It differs from the NaN with which a client marks a
// missing value.
func MaskedFloat() float64 {
	return math.Float64frombits(maskedBits)
}

// IsMaskedFloat reports whether a number is [MaskedFloat].
func IsMaskedFloat(number float64) bool {
	return math.Float64bits(number) == maskedBits
}
