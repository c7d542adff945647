/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package redaction

import (
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/rewrite"
)

// thorough is a matcher without the fast check.
type thorough struct {
	rewrite.Matcher
}

func (thorough) MayMatch(string) bool { return true }

// BothPasses masks and then rewrites a body, with or without the fast checks.
func (r *Redactor) BothPasses(source rewrite.Source, hasShortcuts bool) (payload.Body, error) {
	var credentials, rules rewrite.Matcher = credentialMatcher{}, r.matcher
	if !hasShortcuts {
		credentials, rules = thorough{credentials}, thorough{rules}
	}
	masked, err := rewrite.Rewriter{Matcher: credentials}.Mask(source)
	if err != nil || !r.HasRules() {
		return masked, err
	}
	source.Body = masked
	return rewrite.Rewriter{Matcher: rules}.Rewrite(source)
}

// NameStarts returns where names begin in a text, by the sieve and by trying each offset.
func (r *Redactor) NameStarts(text string) (sieved, all []int) {
	names := r.matcher.names
	for start, end := names.next(text, 0); end > 0; start, end = names.next(text, start+1) {
		sieved = append(sieved, start)
	}
	for start := range len(text) {
		isName := false
		if names.matchAt(text, start, func(int, int) { isName = true }); isName {
			all = append(all, start)
		}
	}
	return sieved, all
}
