/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift_test

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/rows"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
)

// newHistory returns a detector with 16 days of 240 rows. value gets the hours until the end of the last day, and
// returns the second feature.
func newHistory(value func(hoursAgo float64, n int) string) *drift.Detector {
	var days []rowset.Rows
	for daysAgo := range 16 {
		days = append(days, dayOfTraffic(daysAgo, 240, 1, func(elapsed float64, n int) string {
			return fmt.Sprintf("[%d,%s]", n%7, value(24*(float64(daysAgo)+1-elapsed), n))
		}))
	}
	detector, _ := newDetector(days...)
	return detector
}

func ordinaryValue(n int) string {
	return fmt.Sprint(1000 + n*37%101)
}

func mustCompare(t *testing.T, detector *drift.Detector, query drift.Query) *drift.Result {
	t.Helper()
	query.Service = drift.Service{Name: "churn"}
	result, err := detector.Compare(t.Context(), query)
	if err != nil {
		t.Fatal(err)
	}
	return result
}

func lastHours(hours int) drift.Period {
	return drift.Period{Since: testPeriod.Until.Add(-time.Duration(hours) * time.Hour), Until: testPeriod.Until}
}

// The promise: a period has drifted if one of its days has by itself, and a finding for a part names a time of the fault.
func TestPeriodIsNotUsualIfADayIsNot(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	namedParts := 0
	for range 12 {
		end, length := random.IntN(140), random.IntN(20)
		fault := []string{"null", "100000", "1090", `"n/a"`}[random.IntN(4)]
		detector := newHistory(func(hoursAgo float64, n int) string {
			if hoursAgo > float64(end) && hoursAgo <= float64(end+length) {
				return fault
			}
			return ordinaryValue(n)
		})
		hasDriftedDay := false
		for daysAgo := range 7 {
			day := drift.Period{Since: testDay.AddDate(0, 0, -daysAgo), Until: testDay.AddDate(0, 0, 1-daysAgo)}
			hasDriftedDay = hasDriftedDay || mustCompare(t, detector, drift.Query{Current: day}).Verdict == drift.Drifted
		}

		week := mustCompare(t, detector, drift.Query{Current: lastHours(7 * 24)})
		if (week.Verdict == drift.Drifted) != hasDriftedDay {
			t.Errorf("%s for %d hours, %d hours ago: got %q, want drift = %t", fault, length, end, describe(week), hasDriftedDay)
		}
		for _, finding := range week.Drifted() {
			if part := finding.Period; part != nil {
				namedParts++
				if !part.Since.Before(lastHours(end).Since) || !part.Until.After(lastHours(end+length).Since) {
					t.Errorf("%s for %d hours, %d hours ago: got the period %v", fault, length, end, part)
				}
			}
		}
	}
	if namedParts == 0 {
		t.Error("no week has diluted its fault")
	}
}

func TestPeriodThatHasDriftedAsAWholeNamesItsDays(t *testing.T) {
	detector := newHistory(func(hoursAgo float64, n int) string {
		if hoursAgo <= 24 {
			return "null"
		}
		return ordinaryValue(n)
	})
	result := mustCompare(t, detector, drift.Query{Current: lastHours(3 * 24)})
	const want = "feature_1 has drifted on 1 day of the period, between 2026-03-10 00:00:00 UTC and 2026-03-11 00:00:00 UTC."
	if !slices.Contains(result.Notes, want) {
		t.Errorf("got %q, want %q", result.Notes, want)
	}
}

func TestLatestHoursAndDaysAgainstEachReference(t *testing.T) {
	brokenFor := func(hours float64) func(float64, int) string {
		return func(hoursAgo float64, n int) string {
			if hoursAgo <= hours {
				return "null"
			}
			return ordinaryValue(n)
		}
	}
	hourOfDay := func(hoursAgo float64, _ int) string { return fmt.Sprint(int(hoursAgo-0.01) % 24) }
	dayOfWeek := func(hoursAgo float64, _ int) string { return fmt.Sprint(int(hoursAgo-0.01) / 24 % 7) }
	brokenDayOfWeek := func(hoursAgo float64, n int) string {
		if hoursAgo > 10 && hoursAgo <= 18 {
			return "null"
		}
		return dayOfWeek(hoursAgo, n)
	}
	for name, test := range map[string]struct {
		value func(hoursAgo float64, n int) string
		// hours is the length of the period, and wantHours that of the part that has drifted.
		hours, wantHours int
	}{
		"two hours of a day":            {brokenFor(2), 24, 3},
		"two hours of a week":           {brokenFor(2), 7 * 24, 3},
		"eight hours of a week":         {brokenFor(8), 7 * 24, 24},
		"eight hours of six days and 5": {brokenFor(8), 6*24 + 5, 24},
		"the hour of the day":           {hourOfDay, 7 * 24, 0},
		"the day of the week":           {dayOfWeek, 7 * 24, 0},
		"a missing day of the week":     {brokenDayOfWeek, 7 * 24, 24},
	} {
		detector, period := newHistory(test.value), lastHours(test.hours)
		earlierWeek := drift.Period{Since: lastHours(14 * 24).Since, Until: lastHours(7 * 24).Since}
		dataset := &drift.Dataset{Names: []string{"feature_0", "feature_1"}, Rows: 1680}
		dataset.Cells = func(_ context.Context, column int) iter.Seq2[rows.Cell, error] {
			return func(yield func(rows.Cell, error) bool) {
				for n := range 1680 {
					text := []string{fmt.Sprint(n % 7), test.value(168+float64(n+1)/10, n%240)}[column]
					if !yield(rows.ParseCell(text), nil) {
						return
					}
				}
			}
		}
		for reference, query := range map[string]drift.Query{
			"history": {Current: period},
			"window":  {Current: period, Baseline: []drift.Period{earlierWeek}},
			"file":    {Current: period, Reference: dataset},
		} {
			result, gotHours := mustCompare(t, detector, query), 0
			want := drift.Drifted
			if test.wantHours == 0 {
				want = drift.Usual
			} else if test.hours <= 24 {
				want = drift.Changing
			}
			for _, finding := range result.Findings {
				if finding.Verdict == drift.Usual {
					continue
				}
				if gotHours = test.hours; finding.Period != nil && finding.Period.Until.Equal(period.Until) {
					gotHours = int(finding.Period.Until.Sub(finding.Period.Since).Hours())
				}
			}
			if gotHours != test.wantHours || result.Verdict != want {
				t.Errorf("%s against the %s: got %q in %d hours, want %d", name, reference, describe(result), gotHours, test.wantHours)
			}
		}
	}
}
