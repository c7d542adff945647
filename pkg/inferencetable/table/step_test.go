/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// The dates are in 2025. Releases of the time zone database differ for later dates, because governments change the rules.
func TestSteps(t *testing.T) {
	for _, test := range []struct {
		step                     table.Step
		zone, since, until, want string
	}{
		{table.Day, "Europe/Berlin", "10-25T23:00", "10-27T00:00", "10-25T22:00 10-26T23:00 10-27T23:00"},
		{table.Month, "Europe/Berlin", "03-15T00:00", "03-31T22:00", "02-28T23:00 03-31T22:00"},
		// The clocks skip midnight, and then repeat it.
		{table.Day, "America/Havana", "03-09T12:00", "03-09T13:00", "03-09T05:00 03-10T04:00"},
		{table.Day, "America/Havana", "11-02T12:00", "11-02T13:00", "11-02T04:00 11-03T05:00"},
		// The hour from 02:00 comes twice.
		{"1h", "Europe/Berlin", "10-26T00:30", "10-26T01:30", "10-26T00:00 10-26T01:00 10-26T02:00"},
		{"1h", "Asia/Kolkata", "10-25T00:00", "10-25T00:01", "10-24T23:30 10-25T00:30"},
		{"24h", "Europe/Berlin", "10-25T23:00", "10-27T00:00", "10-25T22:00 10-26T22:00 10-27T22:00"},
		{"1h", "", "10-25T00:30", "10-25T00:30", ""},
	} {
		query := table.AggregateQuery{Step: test.step, TimeZone: test.zone}
		query.Filter.Since, _ = time.Parse("2006-01-02T15:04", "2025-"+test.since)
		query.Filter.Until, _ = time.Parse("2006-01-02T15:04", "2025-"+test.until)
		bounds, err := query.Steps()
		var got []string
		for _, bound := range bounds {
			got = append(got, bound.Time().Format("01-02T15:04"))
		}
		if err != nil || strings.Join(got, " ") != test.want {
			t.Errorf("%+v: got %v and the error %v", test, got, err)
		}
	}
}
