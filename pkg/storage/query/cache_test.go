/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import "testing"

func TestCacheEvictsTheLeastRecentlyUsedBySize(t *testing.T) {
	cache := newResultCache(25_000)
	for _, name := range []string{"a", "b", "a", "c"} {
		if _, exists := cache.get(cacheKey{partition: name}); !exists {
			cache.add(cache.nextPurge(), cacheKey{partition: name}, name, 10_000)
		}
	}
	for name, want := range map[string]bool{"a": true, "b": false, "c": true} {
		if _, exists := cache.get(cacheKey{partition: name}); exists != want {
			t.Errorf("%s is cached: %t", name, exists)
		}
	}
}
