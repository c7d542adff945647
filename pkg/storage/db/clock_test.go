/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"testing"
	"time"
)

func TestClockGuard(t *testing.T) {
	const year = 365 * 24 * time.Hour
	// The times are relative to noon.
	type reading struct {
		uptime, now               time.Duration
		wantConfirmed, wantLatest time.Duration
		wantSteady                bool
	}
	for name, readings := range map[string][]reading{
		"steady after an hour": {
			{uptime: 0},
			{uptime: 59 * time.Minute, now: 59 * time.Minute, wantLatest: 59 * time.Minute},
			{uptime: time.Hour, now: time.Hour, wantConfirmed: 59 * time.Minute, wantLatest: time.Hour, wantSteady: true},
		},
		"a jump is no elapsed time": {
			{uptime: 0},
			{uptime: 1, now: 2 * time.Hour, wantLatest: 2 * time.Hour},
			{uptime: 2, now: 2 * time.Hour, wantConfirmed: 2 * time.Hour, wantLatest: 2 * time.Hour},
		},
		"one reading ahead": {
			{uptime: 0},
			{uptime: time.Hour, now: year, wantLatest: year, wantSteady: true},
			{uptime: time.Hour, wantSteady: true},
		},
		"two readings ahead": {
			{uptime: 0},
			{uptime: time.Hour, now: year, wantLatest: year, wantSteady: true},
			{uptime: time.Hour, now: year, wantConfirmed: year, wantLatest: year},
			{uptime: time.Hour, wantLatest: year},
			{uptime: 2 * time.Hour, wantSteady: true},
		},
		"behind for an hour": {
			{uptime: 0, now: -year, wantConfirmed: -year},
			{uptime: time.Hour, now: -year, wantConfirmed: -year, wantLatest: -year, wantSteady: true},
		},
	} {
		t.Run(name, func(t *testing.T) {
			guard := newClockGuard(noon)
			for i, want := range readings {
				got := reading{uptime: want.uptime, now: want.now}
				confirmed, _ := guard.observe(noon.Add(want.now), want.uptime)
				got.wantConfirmed = confirmed.Sub(noon)
				got.wantLatest = guard.latestTime().Sub(noon)
				_, got.wantSteady = guard.steadyDay()
				if got != want {
					t.Errorf("reading %d: got %+v, want %+v", i, got, want)
				}
			}
		})
	}
}

func TestFirstReadingConfirmsNothing(t *testing.T) {
	guard := newClockGuard(time.Time{})
	_, isConfirmed := guard.observe(noon, 2*time.Hour)
	if _, isSteady := guard.steadyDay(); isConfirmed || isSteady {
		t.Errorf("got confirmed %t and steady %t, want neither", isConfirmed, isSteady)
	}
}
