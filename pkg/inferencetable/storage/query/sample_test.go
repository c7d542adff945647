/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query_test

import (
	"errors"
	"fmt"
	"math"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

func TestSamplesDivideTheExchanges(t *testing.T) {
	const count = 2000
	for name, newExchange := range map[string]func(int) *table.Exchange{
		"one time": func(i int) *table.Exchange { return &table.Exchange{Time: 1, CorrelationID: fmt.Sprint(i)} },
		"one ID":   func(i int) *table.Exchange { return &table.Exchange{Time: table.Timestamp(i + 1), CorrelationID: "a"} },
	} {
		var rows rowset.Rows
		for i := range count {
			rows = append(rows, newExchange(i))
		}
		executor := query.NewExecutor(querytest.RowsSource(rows[:500], rows[500:]))

		seen := make(map[table.Key]bool)
		for _, q := range []table.Query{
			{Sample: table.Sample{To: 0.1}},
			{Sample: table.Sample{From: 0.1, To: 0.5}, Sort: table.Sort{By: "status"}},
			{Sample: table.Sample{From: 0.5, To: 1}, OldestFirst: true},
		} {
			before := len(seen)
			for x, err := range executor.Select(t.Context(), q) {
				if err != nil || seen[x.Key()] {
					t.Fatalf("%s: sample %s has %v, %v, want a new exchange", name, q.Sample, x, err)
				}
				seen[x.Key()] = true
			}
			if share := float64(len(seen)-before) / count; math.Abs(share-(q.Sample.To-q.Sample.From)) > 0.03 {
				t.Errorf("%s: sample %s has a share of %v", name, q.Sample, share)
			}
		}
		if len(seen) != count {
			t.Errorf("%s: the samples have %d exchanges, want %d", name, len(seen), count)
		}
	}
}

func TestInvalidSamples(t *testing.T) {
	for _, text := range []string{"0.5", "0,0", "0.5,0.1", "-1,1", "0,2", "0,NaN"} {
		if _, err := table.ParseSample(text); !errors.Is(err, table.ErrInvalid) {
			t.Errorf("ParseSample(%q) = %v, want ErrInvalid", text, err)
		}
	}
}
