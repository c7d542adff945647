/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package storetest

import (
	"maps"
	"math"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// numberAttribute is a metadata attribute whose values are numbers, or resemble them.
const numberAttribute = "permille"

var (
	// numbers has the values of numberAttribute that are numbers. Their order differs from that of their texts.
	numbers = map[string]float64{
		"90": 90, "800": 800, "800.0": 800, "990": 990, "1000": 1000, "1E+3": 1000, "0": 0, "-0": 0, "-0.5": -0.5,
		"5e-1": 0.5, "1e999": math.Inf(1),
	}
	// numberTexts adds what the parsers of Go or Java accept, but JSON does not.
	numberTexts = append(slices.Sorted(maps.Keys(numbers)),
		"***", "0990", "+990", "990.", ".5", " 990", "990\n", "990d", "9_90", "0x1p10", "NaN", "Infinity", "990 1000")
)

// addNumber gives numberAttribute to most exchanges that have metadata.
func (g *generator) addNumber(x *table.Exchange) {
	if i := g.exchanges % (len(numberTexts) + 3); x.Metadata != nil && i < len(numberTexts) {
		x.Metadata = maps.Clone(x.Metadata)
		x.Metadata[numberAttribute] = numberTexts[i]
	}
}

// numberFilters returns filters that compare an attribute with a number.
func numberFilters() []table.Filter {
	comparisons := []table.Comparison{
		{Field: numberAttribute, Operator: table.Greater, Value: "800"},
		{Field: numberAttribute, Operator: table.Less, Value: "0"},
		{Field: numberAttribute, Operator: table.GreaterOrEqual, Value: "-0.5"},
		{Field: table.MetadataPrefix + numberAttribute, Operator: table.LessOrEqual, Value: "8e2"},
		{Field: TeamAttribute, Operator: table.Less, Value: "1"},
	}
	filters := []table.Filter{
		{Comparisons: comparisons[2:4]},
		{Exclusions: []table.Conjunction{comparisons[:1]}},
		{Where: map[string][]string{numberAttribute: {"800"}}},
	}
	for one := range slices.Chunk(comparisons, 1) {
		filters = append(filters, table.Filter{Comparisons: one})
	}
	return filters
}
