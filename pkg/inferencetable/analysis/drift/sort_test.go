/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestNumberSorterAgreesWithSort(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	extremes := []float64{math.Inf(-1), -math.MaxFloat64, -5e-324, 0, 5e-324, math.MaxFloat64, math.Inf(1), math.NaN()}
	var sorter numberSorter
	for name, draw := range map[string]func() float64{
		"normal":    random.NormFloat64,
		"any bits":  func() float64 { return math.Float64frombits(random.Uint64()) },
		"extremes":  func() float64 { return extremes[random.IntN(len(extremes))] },
		"constant":  func() float64 { return 7 },
		"missing":   math.NaN,
		"times":     func() float64 { return 1.8e9 + 86_400*random.Float64() },
		"close by":  func() float64 { return -1 - 1e-9*random.Float64() },
		"few pairs": func() float64 { return float64(random.IntN(5000)) + 1e-9*random.Float64() },
	} {
		for _, count := range []int{0, 1, MaxRows, 199, 200, 1000} {
			numbers := make([]float64, count)
			for i := range numbers {
				numbers[i] = draw()
			}
			got := sorter.sort(numbers)
			want := slices.DeleteFunc(numbers, math.IsNaN)
			if slices.Sort(want); !slices.Equal(got, want) {
				t.Errorf("%s: %d numbers are not sorted", name, count)
			}
		}
	}
}
