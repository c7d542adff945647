/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"context"
	"fmt"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// BodySet is a set of the two bodies of an exchange.
type BodySet uint8

// Values of BodySet. They are stored, as positions in a file's [MissingBodyCounts].
const (
	RequestBody  BodySet = 1
	ResponseBody BodySet = 2
	BothBodies           = RequestBody | ResponseBody
)

// BodyColumns maps each body to the columns that [Exchange.MissingBodies] judges by.
var BodyColumns = map[BodySet]struct{ Omitted, Size *Column }{
	RequestBody:  {MustColumn("request_omitted"), MustColumn("request_bytes")},
	ResponseBody: {MustColumn("response_omitted"), MustColumn("response_bytes")},
}

// isBodyMissing reports whether nothing is stored of a body, given its reason for an omission, if any, and whether its
// size is known. A body with neither belongs to an event that was not logged, as with mode: request, or has not
// arrived. An empty body is not missing.
func isBodyMissing(omitted string, hasSize bool) bool {
	if omitted == "" {
		return !hasSize
	}
	return !IsShortened(omitted)
}

// MissingBodies returns the bodies of the exchange of which nothing is stored.
func (x *Exchange) MissingBodies() (missing BodySet) {
	if isBodyMissing(x.RequestOmitted, x.RequestBytes != nil) {
		missing |= RequestBody
	}
	if isBodyMissing(x.ResponseOmitted, x.ResponseBytes != nil) {
		missing |= ResponseBody
	}
	return missing
}

// IsUnsampled reports whether the logger has sampled bodies, and has not kept one of this exchange.
func (x *Exchange) IsUnsampled() bool {
	return x.RequestOmitted == OmittedSampling || x.ResponseOmitted == OmittedSampling
}

// WithoutUnsampled returns the filter without the exchanges of [Exchange.IsUnsampled].
func (f Filter) WithoutUnsampled() Filter {
	return f.Without("request_omitted", OmittedSampling).Without("response_omitted", OmittedSampling)
}

// MissingBodyCounts counts exchanges by their [Exchange.MissingBodies], which is the index.
type MissingBodyCounts [BothBodies + 1]int64

// Lacking returns the number of exchanges that lack at least one of the bodies.
func (c MissingBodyCounts) Lacking(bodies BodySet) (exchanges int) {
	for missing, count := range c {
		if BodySet(missing)&bodies != 0 {
			exchanges += int(count)
		}
	}
	return exchanges
}

// SearchedBodies returns the bodies whose text the filter searches.
func (f Filter) SearchedBodies() (searched BodySet) {
	if f.HasWords() {
		return BothBodies
	}
	for _, c := range f.TextConditions() {
		if c.Field == "input" {
			searched |= RequestBody
		} else {
			searched |= ResponseBody
		}
	}
	return searched
}

// DescribeUnsearched returns a sentence that counts the exchanges which meet a filter's other conditions, and lack a
// body in which it searches. Such a body counts as one without the words. The sentence is "" if there is no such
// exchange. Call it after the search, which reports the unreadable files, and caches the indexes that hold the counts.
func DescribeUnsearched(ctx context.Context, querier Querier, filter Filter) (string, error) {
	if !filter.ReadsTexts() {
		return "", nil
	}
	result, err := querier.Aggregate(ctx, AggregateQuery{Filter: filter, CountsUnsearched: true})
	if err != nil {
		return "", fmt.Errorf("count the requests without a body: %w", err)
	}
	if len(result.Groups) == 0 {
		return "", nil
	}
	count := strutil.Count(result.Groups[0].Exchanges, "request")
	if result.IsLowerBound {
		count = "At least " + count
	}
	return count + " had no stored body to search.", nil
}
