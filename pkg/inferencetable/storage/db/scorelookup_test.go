/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// selectCounter counts the queries of a search for scores, and the most IDs in one of them.
type selectCounter struct {
	table.Querier
	queries, maxIDs int
}

func (c *selectCounter) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	c.queries++
	c.maxIDs = max(c.maxIDs, len(query.Filter.IDs))
	return c.Querier.Select(ctx, query)
}

// openLabeledDays returns a table with requests around 20 midnights, and a score for each of their IDs. Some IDs are
// reused, some requests fail, and some pass a gateway.
func openLabeledDays(t *testing.T, budget *membudget.Budget) (*DB, *selectCounter, []table.Score) {
	const requests, requestIDs, days = 300, 150, 20

	db := openTable(t, Options{Now: atNoon, Budget: budget})
	random := rand.New(rand.NewPCG(1, 1))
	var ids []string
	for n := range requests {
		model := numberedExchange(2*n + 1)
		midnight := noon.Truncate(oneDay).AddDate(0, 0, -n%days)
		model.time = midnight.Add(time.Duration(random.IntN(20_000)-5_000) * time.Millisecond)
		model.requestID = fmt.Sprintf("request-%d-%d", n%days/2, random.IntN(2*requestIDs/days))
		model.durationMS = new(int64(100))
		hops := []exchangeSpec{model}
		if random.IntN(2) == 0 {
			gateway := numberedExchange(2*n + 2)
			gateway.service, gateway.requestID = "gateway", model.requestID
			gateway.time, gateway.durationMS = model.time.Add(-2*time.Second), new(int64(2200))
			hops = append(hops, gateway)
		}
		last := []table.EventKind{table.KindFailure, table.KindResponse, table.KindResponse}[random.IntN(3)]
		for _, spec := range hops {
			check(t, errors.Join(
				db.Append(t.Context(), spec.event(table.KindRequest, noon)), db.Append(t.Context(), spec.event(last, noon))))
		}
		ids = append(ids, model.requestID)
		if n%10 == 0 {
			ids = append(ids, model.id)
		}
	}
	slices.Sort(ids)
	var scores []table.Score
	for n, id := range slices.Compact(ids) {
		scores = append(scores, table.Score{Exchange: id, Name: "truth", Value: new(float64(n)), ID: "1"})
	}
	counter := &selectCounter{Querier: db.attacher.exchanges}
	db.attacher.exchanges = counter
	return db, counter, scores
}

func TestImportEqualsSingleScores(t *testing.T) {
	importScores := func(budget *membudget.Budget, batchScores int) (outcome string, _ *selectCounter) {
		db, counter, scores := openLabeledDays(t, budget)
		var states []table.ScoreState
		for batch := range slices.Chunk(scores, batchScores) {
			ctx, lease := budget.Open(t.Context(), membudget.Read, "")
			added, err := db.AddScores(ctx, table.ScoreRequest{Scores: batch, Await: true})
			lease.Close()
			check(t, err)
			states = append(states, added...)
		}
		if !slices.Contains(states, table.ScoreAmbiguous) || !slices.Contains(states, table.ScoreAttached) {
			t.Fatalf("got %v, want both attached and ambiguous scores", states)
		}
		return fmt.Sprint(states, describeScores(t, db.scores.source)), counter
	}
	want, _ := importScores(nil, 1)

	got, whole := importScores(membudget.New(membudget.DefaultBytes, nil), table.MaxScoresPerRequest)
	if got != want {
		t.Errorf("in one batch: got\n%s\nwant\n%s", got, want)
	}
	// Three queries are for the IDs, and two searches for hops take a few rounds each.
	if whole.queries > 10 {
		t.Errorf("got %d queries, want at most 10, whatever the number of days", whole.queries)
	}

	got, divided := importScores(membudget.New(1<<20, nil), table.MaxScoresPerRequest)
	if got != want {
		t.Errorf("with little memory: got\n%s\nwant\n%s", got, want)
	}
	if divided.maxIDs > whole.maxIDs/2 {
		t.Errorf("with little memory: got a search for %d of %d IDs, want smaller ones", divided.maxIDs, whole.maxIDs)
	}
}

func TestAwaitedSearchIsNotRepeated(t *testing.T) {
	now := noon
	db := openTable(t, Options{Now: func() time.Time { return now }})
	check(t, numberedExchange(1).appendTo(t.Context(), db))
	counter := &selectCounter{Querier: db.attacher.exchanges}
	db.attacher.exchanges = &slowQuerier{Querier: counter, meanwhile: func() {
		now = now.Add(time.Minute)
		check(t, db.attacher.attachDue(t.Context()))
	}}

	request := scoreRequest("x000001")
	request.Await = true
	states, err := db.AddScores(t.Context(), request)
	if fmt.Sprint(states) != "[attached]" || counter.queries != 1 {
		t.Errorf("got %v, %v from %d queries, want an attached score from one", states, err, counter.queries)
	}
}

// slowQuerier calls meanwhile during its first query.
type slowQuerier struct {
	table.Querier
	meanwhile  func()
	hasStarted bool
}

func (q *slowQuerier) Select(ctx context.Context, query table.Query) iter.Seq2[*table.Exchange, error] {
	if !q.hasStarted {
		q.hasStarted = true
		q.meanwhile()
	}
	return q.Querier.Select(ctx, query)
}
