/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package site

import (
	"context"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// trinoTimeout is the timeout of a page whose queries run on Trino, which takes seconds for each aggregation.
const trinoTimeout = 5 * time.Minute

// ChooseEngine decides whether Trino or the table server runs a page's queries, and sets filter.Engine. It returns a
// context with that engine's timeout. Call cancel even after an error.
func (r *Request) ChooseEngine(
	filter *table.Filter, timeout time.Duration,
) (ctx context.Context, cancel context.CancelFunc, err error) {
	ctx, cancel = context.WithTimeout(r.Context(), timeout)
	filter.Engine, err = r.Querier.PreferredEngine(ctx, *filter)
	if filter.Engine == table.EngineTrino {
		cancel()
		ctx, cancel = context.WithTimeout(r.Context(), trinoTimeout)
	}
	return ctx, cancel, err
}

// CompleteUntil returns the time up to which a result from Trino is complete, or zero if Trino did not run the query.
func CompleteUntil(result table.Aggregation) time.Time {
	if result.Engine != table.EngineTrino {
		return time.Time{}
	}
	return result.CompleteUntil.Time()
}
