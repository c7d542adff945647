/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

// mapEntryBytes estimates the memory of a map entry, without the bytes of its strings.
const mapEntryBytes = 64

// cacheKey identifies a partial result of an immutable partition.
type cacheKey struct {
	partition string
	// aggregation names the kind of result and its parameters.
	aggregation string
	// filter includes Filter.Scope, the teams that the caller may read.
	filter string
}

// cacheResult stores a result, unless the cache was purged since the plan's snapshot.
func (p *plan) cacheResult(key cacheKey, result any, sizeBytes int) {
	keyBytes := len(key.partition) + len(key.aggregation) + len(key.filter)
	p.cache.Add(p.purged, key, result, int64(keyBytes+sizeBytes))
}
