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

	"github.com/sidenote-dev/sidenote/pkg/table"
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
		"service=+&text=&since=":            {},
		"text=+dear+erika+":                 {Text: "dear erika"},
		"status=5xx&team=risk":              {Where: map[string][]string{"status": {"5xx"}, "team": {"risk"}}},
		"metadata.text=a":                   {Where: map[string][]string{"metadata.text": {"a"}}},
		"since=7d&until=90m":                {Since: filterNow.AddDate(0, 0, -7), Until: filterNow.Add(-90 * time.Minute)},
		"since=2026-12-21":                  {Since: filterNow.Add(-12 * time.Hour)},
		"since=today":                       {Since: filterNow.Add(-12 * time.Hour)},
		"until=yesterday":                   {Until: filterNow.Add(-36 * time.Hour)},
		"time=yesterday":                    {Since: filterNow.Add(-36 * time.Hour), Until: filterNow.Add(-12 * time.Hour)},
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
