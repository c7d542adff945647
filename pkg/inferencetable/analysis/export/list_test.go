/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import "testing"

func TestAttributeIsANumberOnlyIfItKeepsItsDigits(t *testing.T) {
	for value, want := range map[string]bool{
		"990": true, "-0.5": true, "0": true, "0.9871234567890123": true,
		"": false, "risk": false, "007": false, "1.10": false, "1e3": false, "123456789012": false, " 1": false,
	} {
		cell := attributeCell(value)
		if _, isNumber := cell.(number); isNumber != want || formatCell(cell) != value {
			t.Errorf("%q: got %#v", value, cell)
		}
	}
}
