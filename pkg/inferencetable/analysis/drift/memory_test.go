/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/query/querytest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// wideRow returns a row function for dayOfTraffic. The cell function gets the row's counter and the column.
func wideRow(brackets string, columns int, cell func(n, column int) string) func(float64, int) string {
	return func(_ float64, n int) string {
		cells := make([]string, columns)
		for i := range cells {
			cells[i] = cell(n, i)
		}
		return brackets[:1] + strings.Join(cells, ",") + brackets[1:]
	}
}

func TestReservationCoversComparison(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for the race detector")
	}
	const (
		// otherMiB is the part of each reader's reservation that is meant for the rest of its page.
		otherMiB = 16
		rowsEach = 50
	)
	number := func(n, column int) string { return fmt.Sprint(n + column) }
	for name, test := range map[string]struct {
		row func(float64, int) string
		// The current day is full. Each earlier day has earlierRows rows, of which 250 already fill a summary of numbers.
		days, earlierRows          int
		maxUsedMiB, maxReservedMiB int
	}{
		"4 features":   {wideRow("[]", 4, number), 28, 250, 8, 48},
		"400 features": {wideRow("[]", 400, number), 28, 250, 112, 160},
		"long IDs": {
			wideRow("[]", 50, func(n, column int) string { return fmt.Sprintf(`"%099d"`, 50*n+column) }), 1, 250, 80, 160,
		},
		"sparse features": {
			wideRow("{}", 2, func(n, column int) string { return fmt.Sprintf(`"f%d":1`, n%250*2+column) }), 1, 250, 56, 128,
		},
	} {
		t.Run(name, func(t *testing.T) {
			days := []rowset.Rows{dayOfTraffic(0, drift.MaxRows/rowsEach, rowsEach, test.row)}
			for day := range test.days {
				earlier := dayOfTraffic(1+day, test.earlierRows/rowsEach, rowsEach, test.row)
				// Rows at the end of a day also fill the summary of its latest hours, as a busy day does.
				for _, x := range earlier {
					x.Time = table.NewTimestamp(testPeriod.Until.AddDate(0, 0, -1-day).Add(-time.Hour))
				}
				days = append(days, earlier)
			}
			meter := &heapMeter{Querier: query.NewExecutor(querytest.RowsSource(days...))}
			registry := prometheus.NewRegistry()
			ctx, lease := membudget.New(membudget.DefaultBytes, registry).Open(t.Context(), membudget.Read, "")
			defer lease.Close()

			before := liveHeap()
			detector := &drift.Detector{Querier: meter}
			result, err := detector.Compare(ctx, drift.Query{Service: drift.Service{Name: "churn"}, Current: testPeriod})
			if err != nil || result.Rows != drift.MaxRows || result.ReferencePeriods != test.days {
				t.Fatalf("got %+v, %v, want a full sample and %d earlier days", result, err, test.days)
			}
			used, reserved := int(meter.peak-before)>>20, reservedBytes(t, registry)>>20
			t.Logf("used %d MiB, reserved %d MiB", used, reserved)
			if used > reserved-otherMiB {
				t.Errorf("used %d MiB, but reserved only %d", used, reserved-otherMiB)
			}
			if used > test.maxUsedMiB || reserved > test.maxReservedMiB {
				t.Errorf("used %d MiB of %d, want at most %d of %d", used, reserved, test.maxUsedMiB, test.maxReservedMiB)
			}
		})
	}
}

func reservedBytes(t *testing.T, registry *prometheus.Registry) (bytes int) {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range families {
		if family.GetName() == "sidenote_table_memory_reserved_bytes" {
			for _, metric := range family.GetMetric() {
				bytes += int(metric.GetGauge().GetValue())
			}
		}
	}
	return bytes
}
