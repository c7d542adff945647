/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction

import (
	"crypto/sha256"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/payload/redaction/internal/values"
)

// A cluster's patterns are in the settings of each of its services, and a list of 500 names takes milliseconds to parse.
// So the controllers and sidenote list, which check all services, remember these results.
var (
	measurePattern = memoize(func(pattern string) int { return values.PatternSize(pattern, MaxPatternSize) })
	isValidPattern = memoize(func(pattern string) bool {
		_, err := values.NewFinder(nil, []string{pattern})
		return err == nil
	})
)

// maxMemoized bounds the results that one function remembers, to a few hundred KiB.
const maxMemoized = 4096

// memoize returns a function like the pure function f that remembers its results, and is safe for concurrent use. It
// keeps only digests of the arguments, which can be long.
func memoize[T any](f func(string) T) func(string) T {
	var mu sync.Mutex
	results := map[[sha256.Size]byte]T{}
	return func(argument string) T {
		key := sha256.Sum256([]byte(argument))
		mu.Lock()
		result, isKnown := results[key]
		mu.Unlock()
		if isKnown {
			return result
		}

		result = f(argument)
		mu.Lock()
		defer mu.Unlock()
		if len(results) >= maxMemoized {
			clear(results)
		}
		results[key] = result
		return result
	}
}
