/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"errors"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

// filterNow is not in UTC, so that a date shows which time zone it was read in.
var filterNow = time.Date(2026, 12, 21, 12, 0, 0, 0, time.FixedZone("", 3600))

func parseFilter(t *testing.T, rawQuery string) (table.Filter, error) {
	t.Helper()
	values, err := url.ParseQuery(rawQuery)
	if err != nil {
		t.Fatal(err)
	}
	return table.ParseFilter(values, filterNow)
}

func TestParseFilter(t *testing.T) {
	for rawQuery, want := range map[string]table.Filter{
		"":                                  {},
		"team=a,b&metadata.team=c&team=c":   {Where: map[string][]string{"team": {"c", "a,b"}}},
		"team=a&search=team=b+slow":         {Where: map[string][]string{"team": {"b", "a"}}, Search: "slow"},
		`search="team=b"`:                   {Search: `"team=b"`},
		"since=2026-12-21+14:00":            {Since: filterNow.Add(2 * time.Hour)},
		"since=yesterday+14:00&until=9:30":  {Since: filterNow.Add(-22 * time.Hour), Until: filterNow.Add(-150 * time.Minute)},
		"text=+dear+erika+":                 {Text: "dear erika"},
		"status=5xx&team=risk":              {Where: map[string][]string{"status": {"5xx"}, "team": {"risk"}}},
		"metadata.text=a":                   {Where: map[string][]string{"metadata.text": {"a"}}},
		"since=7d&until=90m":                {Since: filterNow.AddDate(0, 0, -7), Until: filterNow.Add(-90 * time.Minute)},
		"since=2026-12-21":                  {Since: filterNow.Add(-12 * time.Hour)},
		"since=today":                       {Since: filterNow.Add(-12 * time.Hour)},
		"until=yesterday":                   {Until: filterNow.Add(-36 * time.Hour)},
		"time=yesterday":                    {Since: filterNow.Add(-36 * time.Hour), Until: filterNow.Add(-12 * time.Hour)},
		"time=yesterday+14:00+to+15:00":     {Since: filterNow.Add(-22 * time.Hour), Until: filterNow.Add(-21 * time.Hour)},
		"time=yesterday+14:00+to+1h":        {Since: filterNow.Add(-22 * time.Hour), Until: filterNow.Add(-time.Hour)},
		"since=2026-12-21T12:00:20":         {Since: filterNow.Add(20 * time.Second)},
		"since=2026-12-21+12:00:20":         {Since: filterNow.Add(20 * time.Second)},
		"since=2026-12-21T14:00":            {Since: filterNow.Add(2 * time.Hour)},
		"until=2026-12-21T11:00:00.000001Z": {Until: filterNow.Add(time.Microsecond)},
	} {
		got, err := parseFilter(t, rawQuery)
		if err != nil || !cmp.Equal(got, want) {
			t.Errorf("%q: got %+v, %v, want %+v", rawQuery, got, err, want)
		}
		again, err := table.ParseFilter(want.Values(), time.Time{})
		if err != nil || !cmp.Equal(again, want) {
			t.Errorf("%q after a round trip: got %+v, %v", rawQuery, again, err)
		}
	}
}

func TestParseFilterNamesWhatIsInvalid(t *testing.T) {
	for rawQuery, want := range map[string]string{
		"since=tomorrow":                    `invalid time "tomorrow" for since`,
		"since=25:00":                       "invalid time",
		"since=1h&since=2h":                 "must appear once",
		"time=23:50+to+00:10":               "the start must be before the end",
		"time=today&time=yesterday":         "must appear once",
		"service=+":                         "must not be blank",
		"search=":                           "must not be blank",
		"until=0001-01-01T00:00:00":         "invalid time",
		"until=-1h":                         `invalid time "-1h" for until`,
		"since=-1d":                         `invalid time "-1d" for since`,
		"until=999999999999999d":            `invalid time "999999999999999d" for until`,
		"status=99":                         "invalid status",
		"status=6xx":                        "invalid status",
		"status=50x":                        "invalid status",
		"status=%2B20":                      "invalid status",
		"failed=yes":                        "for failed: must be true or false",
		"duration_ms=long":                  "for duration_ms: must be an integer",
		"text=" + strings.Repeat("ü", 1001): "at most 1000 characters",
	} {
		_, err := parseFilter(t, rawQuery)
		if !errors.Is(err, table.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.30q: got %v, want %q", rawQuery, err, want)
		}
	}
}

func TestWordsDoNotBecomeConditionsInAURL(t *testing.T) {
	got, err := table.ParseFilter(table.Filter{Search: `team=a "b c"`}.Values(), filterNow)
	if want := (table.Filter{Search: `"team=a" "b c"`}); err != nil || !cmp.Equal(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

func TestAnErasureStaysNarrow(t *testing.T) {
	parse := func(search string) (table.Filter, error) {
		filter, err := erasure.ParseFilter(url.Values{table.SearchParameter: {search}}, filterNow)
		if err != nil {
			return filter, err
		}
		return filter, erasure.Request{Filter: filter}.Validate()
	}
	for search, want := range map[string]table.Filter{
		"user_id=42":                     {Where: map[string][]string{"user_id": {"42"}}},
		`user_id="Jane Doe" dear  erika`: {Where: map[string][]string{"user_id": {"Jane Doe"}}, Text: "dear erika"},
		`"user_id=42"`:                   {Text: "user_id=42"},
	} {
		if got, err := parse(search); err != nil || !cmp.Equal(got, want) {
			t.Errorf("%s: got %+v, %v, want %+v", search, got, err, want)
		}
	}
	for search, want := range map[string]string{
		"user_id=1 user_id=2":    "one at a time",
		"team=a metadata.team=b": "one at a time",
		"user_id=":               "name=value",
		"user_id= team=risk":     "name=value",
		"userId=42":              "name=value",
		`team=risk ""`:           "must not be blank",
	} {
		if _, err := parse(search); !errors.Is(err, table.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", search, err, want)
		}
	}
}

func TestMetadataFieldNamesAnyAttribute(t *testing.T) {
	for attribute, want := range map[string]string{
		"team": "team", "request": "metadata.request", "service": "metadata.service", "id": "metadata.id",
		"since": "metadata.since", "_limit": "metadata._limit", "metadata.a": "metadata.metadata.a",
	} {
		got := table.MetadataField(attribute)
		if field := table.ParseField(got); got != want || !field.IsMetadata() || field.MetadataKey != attribute {
			t.Errorf("%s: got %s, which is the attribute %q", attribute, got, field.MetadataKey)
		}
	}
}

func TestPrintedTimeIsABound(t *testing.T) {
	berlin, _ := time.LoadLocation("Europe/Berlin")
	now := time.Date(2025, 12, 30, 12, 0, 0, 0, berlin)
	for printed, want := range map[string]string{
		"2025-12-28 14:05:31 CET":    "2025-12-28T13:05:31Z",
		"2025-07-28 14:05:31.5 CEST": "2025-07-28T12:05:31.5Z",
		"2025-12-28 14:05:31 UTC":    "2025-12-28T14:05:31Z",
		"2025-12-28 14:05:31 PST":    "an error",
	} {
		filter, err := table.ParseBounds(printed, "", now)
		got := filter.Since.UTC().Format(time.RFC3339Nano)
		if errors.Is(err, table.ErrInvalid) {
			got = "an error"
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", printed, got, want)
		}
	}
}

func TestRangeIncludesItsLastDay(t *testing.T) {
	now := time.Date(2026, 12, 30, 12, 0, 0, 0, time.UTC)
	for period, want := range map[string]string{
		"2026-12-28 to 2026-12-29":       "2026-12-30 00:00:00",
		"2026-12-28/2026-12-28":          "2026-12-29 00:00:00",
		"yesterday to today":             "2026-12-31 00:00:00",
		"2026-12-28 to 2026-12-29 00:00": "2026-12-29 00:00:00",
	} {
		filter, err := table.ParseFilter(url.Values{"time": {period}}, now)
		if got := filter.Until.Format(time.DateTime); err != nil || got != want {
			t.Errorf("%s: got the end %s and the error %v, want %s", period, got, err, want)
		}
	}
}
