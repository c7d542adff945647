/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import "slices"

// KeptColumn is the column of [Exchange.KeptByCondition].
var KeptColumn = MustColumn("kept_by_condition")

// KeptSummary is the message that explains why an export or a replay skips an exchange for [Filter.SkipsKept].
const KeptSummary = "body kept only by sampling.always (to include these, add the filter 'kept_by_condition!=false')"

// IsKeptByCondition reports whether the exchange was not sampled, and has bodies only because of sampling.always.
func (x *Exchange) IsKeptByCondition() bool {
	return x.KeptByCondition != nil && *x.KeptByCondition
}

// WithoutKept returns the filter without the exchanges of [Exchange.IsKeptByCondition].
func (f Filter) WithoutKept() Filter {
	return f.Without(KeptColumn.Name, "true")
}

// SkipsKept reports whether an export or a replay with this filter skips the exchanges of [Exchange.IsKeptByCondition].
// They would bias the sample of bodies, so the user must ask for them with a condition on their column.
func (f Filter) SkipsKept() bool {
	return !slices.ContainsFunc(f.Conditions(), func(c Comparison) bool { return c.Field == KeptColumn.Name })
}
