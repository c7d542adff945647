/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// Sample selects exchanges by a hash of their [Key], which is evenly spread from 0 to below 1. So a sample is the same
// each time, covers the whole period, and has about To-From of the exchanges. Samples that do not overlap have no
// exchange in common. The zero value selects everything.
type Sample struct {
	// From is inclusive and To exclusive.
	From, To float64
}

// ParseSample is the inverse of [Sample.String]. The empty text is the zero value. The error matches [ErrInvalid].
func ParseSample(text string) (Sample, error) {
	if text == "" {
		return Sample{}, nil
	}
	fromText, toText, _ := strings.Cut(text, ",")
	from, fromErr := strconv.ParseFloat(fromText, 64)
	to, toErr := strconv.ParseFloat(toText, 64)
	sample := Sample{From: from, To: to}
	if fromErr != nil || toErr != nil || !sample.isRange() {
		return Sample{}, invalidSample(text)
	}
	return sample, nil
}

// String formats the sample as FROM,TO, such as "0,0.01".
func (s Sample) String() string {
	return strconv.FormatFloat(s.From, 'f', -1, 64) + "," + strconv.FormatFloat(s.To, 'f', -1, 64)
}

// Validate returns an error that matches [ErrInvalid] unless s is the zero value or a range within 0 and 1.
func (s Sample) Validate() error {
	if s != (Sample{}) && !s.isRange() {
		return invalidSample(s.String())
	}
	return nil
}

func (s Sample) isRange() bool {
	return 0 <= s.From && s.From < s.To && s.To <= 1
}

func invalidSample(text string) error {
	return Invalidf("invalid sample %.100q: must be two ascending numbers from 0 to 1, such as 0,0.01", text)
}

// Hash returns a number from 0 to below 1. The numbers for different seeds are independent, and a [Sample] uses seed 0.
func (k Key) Hash(seed uint64) float64 {
	const (
		// seedStep is the increment of SplitMix64. Without it, time t with seed 1 would hash like time t+1 with seed 0.
		seedStep = 0x9e3779b97f4a7c15
		// The number of bits that a float64 represents exactly.
		bits = 53
	)
	var digest xxhash.Digest
	digest.ResetWithSeed(uint64(k.Time) + seed*seedStep)
	_, _ = digest.WriteString(k.CorrelationID) // It never fails.
	return float64(digest.Sum64()>>(64-bits)) / (1 << bits)
}
