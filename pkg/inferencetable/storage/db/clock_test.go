/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"testing"
	"time"
)

func TestClockRecord(t *testing.T) {
	const (
		day  = 24 * time.Hour
		year = 365 * day
	)
	// The times are relative to noon. A reading without elapsed time follows a restart.
	type reading struct{ elapsed, now, wantTrusted time.Duration }
	for name, readings := range map[string][]reading{
		"off for a night": {{now: 20 * time.Hour, wantTrusted: 20 * time.Hour}},
		"ahead for days, and corrected": {
			{elapsed: time.Minute, now: year, wantTrusted: time.Minute},
			{elapsed: 6*day - time.Minute, now: year + 6*day, wantTrusted: 6 * day},
			{now: 6*day + time.Hour, wantTrusted: 6*day + time.Hour},
			{elapsed: 2 * day, now: year, wantTrusted: 8*day + time.Hour},
		},
		"behind, and corrected": {
			{elapsed: 2 * time.Hour, now: -year, wantTrusted: 2 * time.Hour},
			{now: 3 * time.Hour, wantTrusted: 3 * time.Hour},
		},
		"off for a weekend": {
			{now: 2 * day},
			{elapsed: day, now: 3 * day, wantTrusted: day},
			{elapsed: day, now: 4 * day, wantTrusted: 4 * day},
		},
		"off for months, and restarted during the wait": {
			{now: 100 * day},
			{elapsed: 4 * day, now: 104 * day, wantTrusted: 4 * day},
			{now: 106 * day, wantTrusted: 4 * day},
			{elapsed: 3 * day, now: 109 * day, wantTrusted: 109 * day},
		},
	} {
		t.Run(name, func(t *testing.T) {
			record := clockRecord{Reading: noon, Trusted: noon}
			for i, r := range readings {
				record = record.advance(noon.Add(r.now), r.elapsed)
				if got := record.Trusted.Sub(noon); got != r.wantTrusted {
					t.Errorf("reading %d: got the trusted time %s, want %s", i, got, r.wantTrusted)
				}
			}
		})
	}
}
