/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package site

import (
	"maps"
	"net/url"
	"regexp"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// Day is 24 hours.
	Day = 24 * time.Hour
	// defaultSince is the start of the time range if the URL specifies none.
	defaultSince = "24h"
	// AllTime is the value of since for a range without a start.
	AllTime = "all"
	// CalendarLayout is the time format of an HTML input of the type datetime-local.
	CalendarLayout = "2006-01-02T15:04"
)

// relativeTime matches a duration before now, which is the same in every time zone.
var relativeTime = regexp.MustCompile(`^(\d+[smhd])+$`)

// TimeRange is the period of a page. Since and Until are zero if it has no such bound.
type TimeRange struct {
	Since, Until time.Time
	// since and until are the URL parameters. They select the same rows in every time zone, and are both empty for the
	// default range.
	since, until string
}

// isRangeParameter reports whether a parameter bounds the time, as since=24h and time>24h do.
func isRangeParameter(name string) bool {
	condition := table.ParameterComparison(name, "")
	isBound := condition.Field == table.TimeColumn.Name && condition.Operator != table.NotEqual
	return isBound || name == table.SinceParameter || name == table.UntilParameter
}

// rangeParameters returns the parameters that bound the time.
func rangeParameters(parameters url.Values) url.Values {
	bounds := maps.Clone(parameters)
	maps.DeleteFunc(bounds, func(name string, _ []string) bool { return !isRangeParameter(name) })
	return bounds
}

// parseTimeRange parses the time range for all pages. A time without an offset is in now's time zone.
func parseTimeRange(parameters url.Values, now time.Time) (TimeRange, error) {
	bounds := rangeParameters(parameters)
	isDefault := len(bounds) == 0
	if isDefault {
		bounds = url.Values{table.SinceParameter: {defaultSince}}
	}
	if typed := bounds[table.TimeColumn.Name]; len(typed) == 1 {
		bounds.Del(table.TimeColumn.Name)
		for name, values := range expandTypedRange(typed[0], now) {
			bounds[name] = append(bounds[name], values...)
		}
	}
	if bounds.Get(table.SinceParameter) == AllTime {
		bounds.Del(table.SinceParameter)
	}
	filter, err := table.ParseFilter(bounds, now)
	period := TimeRange{Since: filter.Since, Until: filter.Until}
	if err != nil || isDefault {
		return period, err
	}
	if !period.Until.IsZero() && !period.Since.Before(period.Until) {
		return period, table.Invalidf("invalid time range: the start must be before the end")
	}

	var written []string
	for name := range bounds {
		written = append(written, table.ParameterComparison(name, bounds.Get(name)).Value)
	}
	period.since, period.until = formatBound(filter.Since, written, now), formatBound(filter.Until, written, now)
	if period.since == "" && period.until == "" {
		period.since = AllTime
	}
	return period, nil
}

// formatBound keeps a bound as the user wrote it, if that was a duration or included a UTC offset. Otherwise it formats
// the bound with now's UTC offset.
func formatBound(bound time.Time, written []string, now time.Time) string {
	if bound.IsZero() {
		return ""
	}
	for _, text := range written {
		_, offsetErr := time.Parse(time.RFC3339, text)
		parsed, _ := table.ParseFilter(url.Values{table.SinceParameter: {text}}, now)
		// Allow a difference of one microsecond, because the exclusive bound time>24h starts that much later.
		isSame := bound.Sub(parsed.Since).Abs() <= time.Microsecond
		isSameRelative := relativeTime.MatchString(text) && isSame
		isSameAbsolute := offsetErr == nil && bound.Equal(parsed.Since)
		if isSameRelative || isSameAbsolute {
			return text
		}
	}
	return bound.In(now.Location()).Format(time.RFC3339Nano)
}

// parameters returns the range as URL parameters.
func (t TimeRange) parameters() url.Values {
	parameters := url.Values{table.SinceParameter: {t.since}, table.UntilParameter: {t.until}}
	maps.DeleteFunc(parameters, func(_ string, values []string) bool { return values[0] == "" })
	return parameters
}

// describe formats the range. It omits the current year, an end date that equals the start date, and zero seconds.
func (t TimeRange) describe(now time.Time) string {
	since, until := t.Since.In(now.Location()), t.Until.In(now.Location())
	clock := "15:04"
	if !relativeTime.MatchString(t.since) && since.Second()+until.Second() != 0 && until.Sub(since).Abs() < time.Hour {
		clock = time.TimeOnly
	}
	format := func(bound time.Time) string {
		if bound.Year() != now.Year() {
			return bound.Format("2 Jan 2006 " + clock)
		}
		return bound.Format("2 Jan " + clock)
	}
	switch {
	case until.IsZero() && relativeTime.MatchString(t.since):
		return "Last " + t.since
	case until.IsZero():
		return "Since " + format(since)
	case since.IsZero():
		return "Until " + format(until)
	case since.Format(time.DateOnly) == until.Format(time.DateOnly):
		return format(since) + " – " + until.Format(clock)
	default:
		return format(since) + " – " + format(until)
	}
}

// rangePicker is the view of the menu that chooses the range.
type rangePicker struct {
	Label, Zone string
	Presets     []Link
	// Since and Until prefill the date inputs, in the time zone Zone.
	Since, Until string
	// Action is the path to which the form is submitted. Hidden holds the other URL parameters, which it preserves.
	Action string
	Hidden url.Values
}

func newRangePicker(filter Filter, now time.Time) rangePicker {
	picker := rangePicker{
		Label:  filter.Period.describe(now),
		Zone:   now.Location().String(),
		Until:  filter.Bounded(now).Until.Add(time.Minute - 1).In(now.Location()).Format(CalendarLayout),
		Action: filter.Page,
		Hidden: filter.Query(table.SinceParameter, "", table.UntilParameter, "", table.TimeColumn.Name, ""),
	}
	if !filter.Period.Since.IsZero() {
		picker.Since = filter.Period.Since.In(now.Location()).Format(CalendarLayout)
	}

	for _, preset := range rangePresets(now) {
		bounds := TimeRange{since: preset.since, until: preset.until}.parameters()
		period, _ := parseTimeRange(bounds, now) // The presets are valid.
		entry := Link{
			Label:     preset.label,
			URL:       filter.URL(filter.Page, table.SinceParameter, preset.since, table.UntilParameter, preset.until),
			IsCurrent: period.Since.Equal(filter.Period.Since) && period.Until.Equal(filter.Period.Until),
		}
		if entry.IsCurrent {
			picker.Label = entry.Label
		}
		picker.Presets = append(picker.Presets, entry)
	}
	return picker
}

type rangePreset struct{ label, since, until string }

func rangePresets(now time.Time) []rangePreset {
	midnight := func(months time.Month, dayOfMonth int) string {
		return time.Date(now.Year(), now.Month()+months, dayOfMonth, 0, 0, 0, 0, now.Location()).Format(time.RFC3339)
	}
	return []rangePreset{
		{"Last 15 minutes", "15m", ""},
		{"Last hour", "1h", ""},
		{"Last 24 hours", defaultSince, ""},
		{"Last 7 days", "7d", ""},
		{"Last 30 days", "30d", ""},
		{"All time", AllTime, ""},
		{"Today", midnight(0, now.Day()), ""},
		{"Yesterday", midnight(0, now.Day()-1), midnight(0, now.Day())},
		{"This month", midnight(0, 1), ""},
		{"Last month", midnight(-1, 1), midnight(0, 1)},
		{"Last 12 months", midnight(-11, 1), ""},
	}
}
