/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// BenchmarkDetector compares a full day with 28 others. The table is in memory, so reading files is not included.
func BenchmarkDetector(b *testing.B) {
	random := rand.New(rand.NewPCG(1, 1))
	number := func(int, int) string { return fmt.Sprintf("%.4f", random.NormFloat64()) }
	field := func(_, column int) string {
		value := []string{number(0, 0), fmt.Sprint(random.IntN(80)), fmt.Sprintf(`"city-%d"`, random.IntN(200))}[column%3]
		if random.IntN(10) == 0 {
			value = "null"
		}
		return fmt.Sprintf(`"f%d":%s`, column, value)
	}
	for _, test := range []struct {
		name string
		row  func(float64, int) string
	}{
		{"40 numbers", wideRow("[]", 40, number)},
		{"12 mixed fields", wideRow("{}", 12, field)},
	} {
		b.Run(test.name, func(b *testing.B) {
			var days []rowset.Rows
			for day := range 1 + drift.HistoryDays {
				days = append(days, dayOfTraffic(day, 200, drift.MaxRows/200, test.row))
			}
			detector, _ := newDetector(days...)
			query := drift.Query{Service: drift.Service{Name: "churn"}, Current: testPeriod}
			b.ReportAllocs()
			for b.Loop() {
				result, err := detector.Compare(b.Context(), query)
				if err != nil || result.ReferenceRows != drift.HistoryDays*drift.MaxRows {
					b.Fatalf("got %+v, %v, want full samples", result, err)
				}
			}
		})
	}
}
