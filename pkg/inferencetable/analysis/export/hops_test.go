/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package export

import (
	"cmp"
	"context"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
)

func TestChooseHop(t *testing.T) {
	for name, test := range map[string]struct {
		innerComponent, innerOmitted string
		keepsOuter, keepsInner       bool
		innerScores                  int
	}{
		"repeat":                  {innerComponent: "predictor", keepsInner: true, innerScores: 1},
		"inner hop without body":  {innerComponent: "predictor", innerOmitted: table.OmittedSize, keepsOuter: true},
		"another step of a graph": {innerComponent: "explainer", keepsOuter: true, keepsInner: true},
	} {
		hops := []*table.Exchange{
			{Component: "transformer", RequestBytes: new(int64(9)), Scores: []table.Score{{Name: "fair", Label: "yes"}}},
			{Component: test.innerComponent, RequestBytes: new(int64(9)), RequestOmitted: test.innerOmitted},
		}
		var e Exporter
		outer, inner := e.chooseHop(hop.Chain{Hops: hops}), e.chooseHop(hop.Chain{Hops: hops, Index: 1})
		if (outer != nil) != test.keepsOuter || (inner != nil) != test.keepsInner {
			t.Errorf("%s: got the outer hop %v and the inner hop %v", name, outer, inner)
		}
		if inner != nil && len(inner.Scores) != test.innerScores {
			t.Errorf("%s: got the scores %v, want %d", name, inner.Scores, test.innerScores)
		}
	}
}

func TestChosenHopHasTheLowestWeight(t *testing.T) {
	for _, test := range []struct{ outer, inner, want int64 }{{1, 10, 1}, {10, 1, 1}, {5, 10, 5}, {10, 10, 10}} {
		hops := []*table.Exchange{{Component: "transformer"}, {Component: "predictor", SampledRate: &test.inner}}
		if test.outer > 1 {
			hops[0].SampledRate = &test.outer
		}
		got := new(Exporter).chooseHop(hop.Chain{Hops: hops, Index: 1})
		if *cmp.Or(got.SampledRate, new(int64(1))) != test.want {
			t.Errorf("%+v: got the weight %d", test, *got.SampledRate)
		}
	}
}

// Aggregate reports one origin, so the exchanges have no hops.
func (chatQuerier) Aggregate(context.Context, table.AggregateQuery) (table.Aggregation, error) {
	return table.Aggregation{Groups: make([]table.Group, 1)}, nil
}
