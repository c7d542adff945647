/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"sort"
	"time"
	_ "time/tzdata" // A server's machine may have no time zones.
)

// Step is how an [AggregateQuery] divides time: [Day], [Month], or a duration of whole seconds, such as 5m or 24h.
//
// Duration steps are all equally long, and begin at multiples of the duration since 1970 in local time. They ignore
// daylight saving changes: the UTC offset at the filter's Since applies throughout.
type Step string

// Calendar steps, which vary in length. Each begins at the start of a day or month in the query's time zone.
const (
	Day   Step = "day"
	Month Step = "month"
)

const maxSteps = 10_000

// Steps returns the beginning of each step in the period of the query, and then the end of the last. The result is
// empty if the period is, or if the query has no step. The error matches [ErrInvalid].
func (q AggregateQuery) Steps() ([]Timestamp, error) {
	zone, err := time.LoadLocation(q.TimeZone)
	if err != nil || zone == time.Local {
		return nil, Invalidf("invalid time zone %.100q: must be a name such as UTC or Europe/Berlin", q.TimeZone)
	}
	if q.Step == "" {
		return nil, nil
	}
	if q.Filter.Since.IsZero() || q.Filter.Until.IsZero() {
		return nil, Invalidf("missing period: a step needs both since and until")
	}
	since, until := clampTime(q.Filter.Since), clampTime(q.Filter.Until)
	nthStart, err := q.Step.starts(since.In(zone))
	if err != nil || !since.Before(until) {
		return nil, err
	}

	bounds := []Timestamp{NewTimestamp(nthStart(0))}
	for bounds[len(bounds)-1] < NewTimestamp(until) {
		if len(bounds) > maxSteps {
			return nil, Invalidf("the period has more than %d steps of %s: choose a longer step", maxSteps, q.Step)
		}
		bounds = append(bounds, NewTimestamp(nthStart(len(bounds))))
	}
	return bounds, nil
}

// starts returns a function that gives the start of step n. Step 0 contains first, whose time zone applies.
func (s Step) starts(first time.Time) (func(n int) time.Time, error) {
	year, month, day := first.Date()
	switch s {
	case Day:
		return func(n int) time.Time { return startDate(year, month, day+n, first.Location()) }, nil
	case Month:
		return func(n int) time.Time { return startDate(year, month+time.Month(n), 1, first.Location()) }, nil
	}

	length, err := time.ParseDuration(string(s))
	if err != nil || length <= 0 || length%time.Second != 0 {
		return nil, Invalidf("invalid step %.100q: must be day, month, or whole seconds such as 30s, 5m or 6h", s)
	}
	seconds := int64(length / time.Second)
	elapsed := (clockSeconds(first)%seconds + seconds) % seconds
	return func(n int) time.Time { return time.Unix(first.Unix()-elapsed+int64(n)*seconds, 0) }, nil
}

// startDate returns the first instant of a date, even if daylight saving time skips or repeats midnight.
func startDate(year int, month time.Month, day int, zone *time.Location) time.Time {
	const maxOffsetSeconds = 24 * 60 * 60

	midnight := time.Date(year, month, day, 0, 0, 0, 0, time.UTC).Unix()
	candidate := func(i int) time.Time { return time.Unix(midnight-maxOffsetSeconds+int64(i), 0).In(zone) }
	return candidate(sort.Search(2*maxOffsetSeconds, func(i int) bool { return clockSeconds(candidate(i)) >= midnight }))
}

// clockSeconds returns the seconds since 1970 on the clock of a time's zone.
func clockSeconds(t time.Time) int64 {
	_, offset := t.Zone()
	return t.Unix() + int64(offset)
}

// clampTime limits t to the range of valid timestamps, and truncates it to microseconds.
func clampTime(t time.Time) time.Time {
	switch first, end := Timestamp(0).Time(), (MaxTimestamp + 1).Time(); {
	case t.Before(first):
		return first
	case t.After(end):
		return end
	default:
		return t.Truncate(time.Microsecond)
	}
}
