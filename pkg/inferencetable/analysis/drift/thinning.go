/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"cmp"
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
	// bias is the share of the traffic, from 0 to 1, by which the heavier exchanges are underrepresented.
	bias float64
}

// newThinning takes the number of exchanges for each sampling weight. Weights are at least 1.
//
// The highest weight would give exact shares. But after load shedding, a few exchanges can have weights of thousands,
// which would empty the sample. So the full weight begins at the lowest weight, and each higher weight pulls it up in
// proportion to its share of the traffic. There is no threshold at which the sample collapses.
func newThinning(counts map[float64]int) thinning {
	const (
		// fullShare is the share of the traffic with which a weight pulls the full weight all the way up. A larger
		// share would hide a fault in those exchanges, and a smaller one would let a short overload shrink the sample.
		fullShare = 1.0 / 8
		// maxGrowth is the factor by which one exchange can raise the full weight, and so shrink the sample.
		maxGrowth = 1.1
	)
	var t thinning
	var traffic, keptTraffic float64
	for _, weight := range slices.Sorted(maps.Keys(counts)) {
		count := float64(counts[weight])
		traffic += weight * count
		t.fullWeight = cmp.Or(t.fullWeight, weight)
		pull := min(weight*count/traffic/fullShare, 1)
		t.fullWeight *= min(math.Pow(weight/t.fullWeight, pull), math.Pow(maxGrowth, count))
	}
	for weight, count := range counts {
		keptTraffic += min(weight, t.fullWeight) * float64(count)
	}
	for weight, count := range counts {
		t.bias += max(weight/traffic-min(weight, t.fullWeight)/keptTraffic, 0) * float64(count)
	}
	return t
}

// keeps decides by a hash in [0, 1), with a probability that is proportional to the weight.
func (t thinning) keeps(hash, weight float64) bool {
	return hash*t.fullWeight < max(weight, 1)
}
