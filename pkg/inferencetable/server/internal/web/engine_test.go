/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web_test

import (
	"cmp"
	"context"
	"iter"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// trinoStore claims that Trino answers for more than a week. It counts what else would read such a period.
type trinoStore struct {
	*memoryStore
	embeddedAggregations, longScans int
}

func (s *trinoStore) choose(filter table.Filter) table.Engine {
	isLong := filter.Until.Sub(filter.Since) > 7*24*time.Hour
	if filter.Engine == table.EngineTrino || (filter.Engine == table.EngineAuto && isLong) {
		return table.EngineTrino
	}
	s.embeddedAggregations++
	return table.EngineEmbedded
}

func (s *trinoStore) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	result, err := s.memoryStore.Aggregate(ctx, query)
	if result.Engine = s.choose(query.Filter); result.Engine == table.EngineTrino {
		result.CompleteUntil = table.NewTimestamp(now.Add(-time.Hour))
	}
	return result, err
}

func (s *trinoStore) PreferredEngine(_ context.Context, filter table.Filter) (table.Engine, error) {
	filter.Engine = table.EngineAuto
	return s.choose(filter), nil
}

func (s *trinoStore) MetadataKeys(ctx context.Context, filter table.Filter) ([]string, error) {
	s.choose(filter)
	return s.memoryStore.MetadataKeys(ctx, filter)
}

func (s *trinoStore) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	if len(query.Filter.Where) > 0 && cmp.Or(query.Filter.Until, now).Sub(query.Filter.Since) > 7*24*time.Hour {
		s.longScans++
	}
	return s.memoryStore.Select(ctx, query)
}

func TestPagesSayWhenTrinoAnswers(t *testing.T) {
	store := &trinoStore{memoryStore: newStore()}
	store.addUsage("risk", 20*24*time.Hour)
	store.addUsage("risk", 50*time.Hour).Revision = "shop-2"
	// The last day alone would be a small period.
	prices, err := usage.ParsePrices([]byte("models: [{model: llama, input: 1, output: 1, from: 2026-12-21}]"))
	if err != nil {
		t.Fatal(err)
	}
	c := client{t: t, handler: web.New(web.Options{Store: store, Replays: store.replays, Prices: prices, Now: fixedClock})}

	p := c.get("/usage?_by=revision&since=30d")
	p.assertContains("Requests since 2026-12-21 11:10:30 UTC may be missing, because Trino")
	assertEqual(t, "marks", p.findAll(markPattern), []string{"shop-2"})
	c.get("/usage?since=2026-12-01&until=2026-12-10").assertContains("Trino has answered. Its rows are complete until")
	assertEqual(t, "download", c.get("/usage/download.csv?since=30d").header.Get("Content-Disposition"),
		`attachment; filename=usage-complete-until-20261221T111030Z.csv`)
	c.get("/charts?since=30d").assertContains("by-trino", "From Trino, complete until", "21 Dec 11:10 UTC")
	c.get("/values/team?since=30d").assertContains("From Trino, complete until")
	assertEqual(t, "embedded aggregations and long scans", []int{store.embeddedAggregations, store.longScans}, []int{0, 0})

	for _, target := range []string{"/usage?since=3d", "/charts?since=3d", "/values/team?since=3d", "/?since=30d"} {
		c.get(target).assertLacks("Trino", "trino")
	}
}
