/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package site

import (
	"cmp"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

var (
	// rangeText matches "14:00 – 14:10", "from 14:00 to 14:10", "Since 14:00" and "Last 90m", in lower case.
	rangeText = regexp.MustCompile(`^(?:(?:last|since|from) )?(.+?)(?:(?: to | - | ?– ?)(.+))?$`)
	// clockRange matches "14:00-14:10". After a date in digits, the second half could be an offset from UTC.
	clockRange = regexp.MustCompile(`(^|[a-z] )(\d{1,2}:\d\d(?::\d\d)?)-(\d{1,2}:\d\d(?::\d\d)?)$`)
	// printedTime matches a time as a page shows it, such as "21 Dec", "14:00:05 UTC" or "21 Dec 2026, 14:00:05 GMT+9".
	printedTime = regexp.MustCompile(
		`^(?:(\d{1,2}) ([a-z]{3})[a-z]*(?: (\d{4}))?,? ?)?(?:(\d{1,2}:\d\d)(:\d\d)?(?: ([a-z]+)([+-]\d+)?(?::(\d\d))?)?)?$`)
)

// expandTypedRange rewrites the value of the parameter time as parameters that [table.ParseFilter] accepts. It takes
// what the pages print, and reads a single instant, such as 24h or 03:47, as the start of the range.
func expandTypedRange(typed string, now time.Time) url.Values {
	text := strings.Join(strings.Fields(strings.ToLower(strings.Trim(typed, `"`))), " ")
	for _, preset := range rangePresets(now) {
		if strings.EqualFold(text, preset.label) {
			return TimeRange{since: preset.since, until: preset.until}.parameters()
		}
	}
	if end, isEnd := strings.CutPrefix(text, "until "); isEnd {
		return url.Values{table.UntilParameter: {resolvePrinted(end, now, time.Time{})}}
	}
	text = clockRange.ReplaceAllString(text, "$1$2 to $3")
	match := rangeText.FindStringSubmatch(text)
	if match == nil {
		return url.Values{table.TimeColumn.Name: {typed}}
	}

	start := resolvePrinted(match[1], now, time.Time{})
	period, err := table.ParseFilter(url.Values{table.TimeColumn.Name: {start}}, now)
	switch {
	case err != nil:
		return url.Values{table.TimeColumn.Name: {typed}}
	case match[2] != "":
		return url.Values{table.TimeColumn.Name: {start + " to " + resolvePrinted(match[2], now, period.Since)}}
	case period.Until.Sub(period.Since) <= time.Microsecond, match[1] != text:
		return url.Values{table.SinceParameter: {start}}
	default:
		return url.Values{table.TimeColumn.Name: {start}}
	}
}

// resolvePrinted converts a time in lower case, as a page prints it, to the form of a filter. If it ends a range, start
// is the beginning of that range.
func resolvePrinted(text string, now, start time.Time) string {
	match := printedTime.FindStringSubmatch(text)
	if match == nil {
		if strings.ContainsAny(text, "-:") && !strings.Contains(text, "day") {
			return strings.ToUpper(text) // Restore the letters of RFC 3339, or the name of a zone.
		}
		return text
	}
	dayOfMonth, month, year, clock, zoneName := match[1], match[2], match[3], match[4], match[6]
	zone := now.Location()
	if zoneName == "utc" || zoneName == "gmt" {
		hours, _ := strconv.Atoi(match[7]) // Both are optional.
		minutes, _ := strconv.Atoi(match[8])
		if hours < 0 {
			minutes = -minutes
		}
		zone, zoneName = time.FixedZone("", 3600*hours+60*minutes), ""
	}

	date := cmp.Or(start, now).In(zone).Format("2 Jan 2006")
	if dayOfMonth != "" {
		date = dayOfMonth + " " + month + " " + cmp.Or(year, strconv.Itoa(now.Year()))
	}
	timeOfDay := cmp.Or(clock, "0:00") + cmp.Or(match[5], ":00")
	parsed, err := time.ParseInLocation("2 Jan 2006 15:04:05", date+" "+timeOfDay, zone)
	if err != nil {
		return text
	}
	// At 01:00, the time 23:30 alone means last night.
	if dayOfMonth == "" && start.IsZero() && parsed.After(now) {
		parsed = parsed.AddDate(0, 0, -1)
	}
	// A row prints no year, and cannot be from the future.
	if earlier := parsed.AddDate(-1, 0, 0); year == "" && parsed.After(now.Add(Day)) && earlier.After(start) {
		parsed = earlier
	}
	// A range such as 23:00 to 01:00 ends on the next day. If that made it most of a day, its ends are rather swapped.
	if next := parsed.AddDate(0, 0, 1); dayOfMonth == "" && parsed.Before(start) && next.Sub(start) < Day/2 {
		parsed = next
	}
	switch localName, _ := parsed.Zone(); {
	case zoneName != "" && !strings.EqualFold(zoneName, localName):
		return text
	case clock == "":
		return parsed.Format(time.DateOnly)
	default:
		return parsed.Format(time.RFC3339)
	}
}

// handleRangeCheck lets app.js check a typed range before it leaves the page. The route has already parsed it.
func handleRangeCheck(w http.ResponseWriter, _ *Request) error {
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func renderRangeError(w http.ResponseWriter, _ *Request, err error) {
	http.Error(w, err.Error(), http.StatusBadRequest)
}
