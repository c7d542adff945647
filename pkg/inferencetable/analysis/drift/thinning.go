/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"maps"
	"math"
	"slices"
)

// thinningSeed is the seed of the hashes for thinning. The low seeds choose the sample's exchanges and their rows.
const thinningSeed uint64 = math.MaxUint64

// thinning undoes the bias of logged traffic whose sampling weights differ. For example, a sidecar that samples 10 %
// logs successes with the weight 10, and all failures with the weight 1. Keeping a tenth of those failures restores
// their true share.
type thinning struct {
	// fullWeight is the weight from which every exchange is kept.
	fullWeight float64
}

// newThinning takes the number of exchanges for each sampling weight. Weights are at least 1.
//
// The highest weight would give exact shares. But after load shedding, a single exchange can have a weight of
// thousands, which would empty the sample. So the heaviest exchanges count too little, as long as they are fewer than
// spreadExchanges, and stand for less than half of the traffic.
func newThinning(counts map[float64]int) thinning {
	var traffic, heavyTraffic float64
	var heavyExchanges int
	for weight, count := range counts {
		traffic += weight * float64(count)
	}
	for _, weight := range slices.Backward(slices.Sorted(maps.Keys(counts))) {
		heavyExchanges += counts[weight]
		heavyTraffic += weight * float64(counts[weight])
		if heavyExchanges >= spreadExchanges || 2*heavyTraffic >= traffic {
			return thinning{fullWeight: weight}
		}
	}
	return thinning{fullWeight: 1}
}

// keeps decides by a hash in [0, 1), with a probability that is proportional to the weight.
func (t thinning) keeps(hash, weight float64) bool {
	return hash*t.fullWeight < max(weight, 1)
}
