/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package usage

import (
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const requestBytesField = "request_bytes"

// NamesRoute reports whether a filter selects a method or a path, and so says that requests with an empty body are
// inferences too. A condition such as path!=/metrics does not say that.
func NamesRoute(filter table.Filter) bool {
	return len(filter.Where["method"]) > 0 || len(filter.Where["path"]) > 0
}

// WithoutEmptyBodies leaves out the requests that are known to have an empty body, such as health checks and polls.
func WithoutEmptyBodies(filter table.Filter) table.Filter {
	return filter.Without(requestBytesField, "0")
}

// OnlyEmptyBodies selects the requests that [WithoutEmptyBodies] leaves out.
func OnlyEmptyBodies(filter table.Filter) table.Filter {
	return filter.With(requestBytesField, "0")
}

func namesSize(filter table.Filter) bool {
	return len(filter.Where[requestBytesField]) > 0
}

// hasEmptyBodies looks at a group's last histogram, which must be that of requestBytesField.
func hasEmptyBodies(group table.Group) bool {
	sizes := group.Histograms[len(histograms)]
	return len(sizes) > 0 && sizes[0].Min == 0
}

// asEmptyBodies returns what requests with an empty body add to a row: their number, tokens, cost and scores.
func (t Totals) asEmptyBodies() Totals {
	return Totals{
		Logged: t.Logged, EmptyBodies: t.Requests, WithoutTokens: t.WithoutTokens, Cost: t.Cost, Scores: t.Scores,
		InputTokens: t.InputTokens, CachedTokens: t.CachedTokens, CacheWriteTokens: t.CacheWriteTokens,
		OutputTokens: t.OutputTokens,
	}
}
