//go:build trino

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package trino_test

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/compare"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// engineChooser sends an aggregation to Trino if its filter says so.
type engineChooser struct {
	*fixture
}

func (c engineChooser) Aggregate(ctx context.Context, q table.AggregateQuery) (table.Aggregation, error) {
	if q.Filter.Engine != table.EngineTrino {
		return c.Executor.Aggregate(ctx, q)
	}
	return c.client.Aggregate(ctx, q, c.exchanges, c.scores)
}

// TestComparisonOfRevisions has a sampled rollout with a shared outage, a promotion and a rollback.
func TestComparisonOfRevisions(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var exchanges rowset.Rows
	now := clockChange
	for _, stage := range []struct {
		requests                      int
		share, oldFailure, newFailure float64
	}{{300, 0, 0.01, 0}, {900, 0.5, 0.01, 0.1}, {200, 0.5, 1, 1}, {900, 0.5, 0.01, 0.1}, {50, 1, 0, 1}, {200, 0, 0.01, 0}} {
		for range stage.requests {
			x, failureRate := newExchange(len(exchanges), "risk"), stage.oldFailure
			x.Time, x.Service, x.Revision = table.NewTimestamp(now), "shop", "shop-old"
			if random.Float64() < stage.share {
				x.Revision, failureRate = "shop-new", stage.newFailure
			}
			x.Failed, x.DurationMS = new(random.Float64() < failureRate), new(80+random.Int64N(40))
			if !*x.Failed {
				x.SampledRate = new(int64(2))
			}
			exchanges, now = append(exchanges, x), now.Add(210*time.Millisecond)
		}
	}
	querier := engineChooser{newFixture(t, exchanges, nil)}

	run := func(engine table.Engine) string {
		filter := table.Filter{Since: clockChange.Add(-time.Hour), Engine: engine}
		query := usage.Query{By: []string{"revision"}, Filter: filter}
		c, err := compare.New(t.Context(), querier, query, "", "", now.Add(time.Second))
		check(t, err)
		if len(c.Pairs) != 1 || c.Pairs[0].Verdict != compare.Worse || c.Pairs[0].Candidate.Value != "shop-new" {
			t.Errorf("%s: got %+v, want shop-new to be worse", engine, c.Pairs)
		}
		encoded, err := json.MarshalIndent(c.Pairs, "", " ")
		check(t, err)
		return string(encoded)
	}
	if diff := cmp.Diff(run(table.EngineEmbedded), run(table.EngineTrino)); diff != "" {
		t.Errorf("the comparisons differ (-embedded +Trino):\n%s", diff)
	}
}
