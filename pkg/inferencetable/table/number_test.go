/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"math/rand/v2"
	"regexp"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// The embedded engine uses the function, and Trino the pattern.
func TestParseNumberAgreesWithItsPattern(t *testing.T) {
	const characters = "0019--+..eE x_\n"
	pattern, random, count := regexp.MustCompile(table.NumberPattern), rand.New(rand.NewPCG(1, 2)), 0
	for range 50_000 {
		text := make([]byte, random.IntN(7))
		for i := range text {
			text[i] = characters[random.IntN(len(characters))]
		}
		_, isNumber := table.ParseNumber(string(text))
		if isNumber != pattern.Match(text) {
			t.Fatalf("%q: ParseNumber says %t, and the pattern does not", text, isNumber)
		}
		if isNumber {
			count++
		}
	}
	if count < 1000 {
		t.Errorf("only %d texts are numbers", count)
	}
}
