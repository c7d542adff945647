/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"math/rand/v2"
	"testing"
)

func TestOneMoreExchangeShrinksTheSampleLittle(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	weights := []float64{1, 2, 10, 49, 50, 100, 1000, 1e6}
	pick := func() float64 { return weights[random.IntN(len(weights))] }
	for range 200 {
		counts := map[float64]int{1: 1 << random.IntN(18)}
		added := []float64{pick(), pick(), pick()}[:1+random.IntN(3)]
		previous := 0.0
		for range 500 {
			fullWeight, kept := newThinning(counts).fullWeight, 0.0
			for weight, count := range counts {
				kept += min(weight/fullWeight, 1) * float64(count)
			}
			if kept < 0.9*previous {
				t.Fatalf("%v: the sample has shrunk from %.0f to %.0f exchanges", counts, previous, kept)
			}
			previous = kept
			counts[added[random.IntN(len(added))]]++
		}
	}
}
