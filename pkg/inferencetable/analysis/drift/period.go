/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package drift

import (
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
)

// Period is the time from Since up to, but not including, Until.
type Period struct {
	Since time.Time `json:"since"`
	Until time.Time `json:"until"`
}

// Today returns the period from midnight, in the time zone of now, up to and including now.
func Today(now time.Time) Period {
	year, month, day := now.Date()
	return Period{Since: time.Date(year, month, day, 0, 0, 0, 0, now.Location()), Until: now.Add(time.Microsecond)}
}

// History returns the HistoryDays days before the period, oldest first. For a part of a day, these are the same hours
// of each day, so that a daily pattern does not look like drift.
func (p Period) History() []Period {
	until := p.Until.In(p.Since.Location())
	if dayLater := p.Since.AddDate(0, 0, 1); until.After(dayLater) {
		until = dayLater
	}
	days := make([]Period, HistoryDays)
	for i := range days {
		offset := i - HistoryDays
		days[i] = Period{Since: p.Since.AddDate(0, 0, offset), Until: until.AddDate(0, 0, offset)}
	}
	return days
}

// days divides a period of more than a day into days from its start, the oldest first. If hours are left over, the last
// day ends with the period, and overlaps the one before it.
func (p Period) days() []Period {
	// The bounds of a period such as the last 7 days are read moments apart.
	const tolerance = time.Minute

	until := p.Until.In(p.Since.Location())
	if until.Sub(p.Since.AddDate(0, 0, 1)) <= tolerance {
		return nil
	}
	var days []Period
	for i := 1; ; i++ {
		day := Period{Since: p.Since.AddDate(0, 0, i-1), Until: p.Since.AddDate(0, 0, i)}
		if day.Until.Sub(until) > tolerance {
			day.Since = until.AddDate(0, 0, -1)
		}
		if until.Sub(day.Until) <= tolerance {
			return append(days, Period{Since: day.Since, Until: until})
		}
		days = append(days, day)
	}
}

// sameHours returns p, shifted by whole days, wherever it overlaps an earlier period.
func (p Period) sameHours(earlier Period) []Period {
	var shifted []Period
	for days := max(int(p.Since.Sub(earlier.Until).Hours()/24)-1, 1); ; days++ {
		hours := Period{Since: p.Since.AddDate(0, 0, -days), Until: p.Until.AddDate(0, 0, -days)}
		if !hours.Until.After(earlier.Since) {
			return shifted
		}
		shifted = append(shifted, hours)
	}
}

func (p Period) contains(t time.Time) bool {
	return !t.Before(p.Since) && t.Before(p.Until)
}

// Restrict returns the filter with its time range replaced by the period.
func (p Period) Restrict(filter table.Filter) table.Filter {
	filter.Since, filter.Until = p.Since, p.Until
	return filter
}

func (p Period) validate() error {
	if p.Since.IsZero() || !p.Since.Before(p.Until) {
		return table.Invalidf("invalid period from %s to %s: must have a start that is before its end",
			format.Time(p.Since), format.Time(p.Until))
	}
	return nil
}
