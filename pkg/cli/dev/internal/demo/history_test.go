/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package demo

import (
	"math"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
)

// A chart must show neither growth, nor a step where the live traffic begins.
func TestEachDayHasTheLiveRate(t *testing.T) {
	// Five of twelve visits are one request to the finder.
	const want = float64(day/visitInterval) * 5 / 12
	now := time.Now()
	history, err := NewHistory(t.Context(), now)
	if err != nil {
		t.Fatal(err)
	}
	requests := make(map[time.Duration]float64)
	for _, event := range history.Events {
		if event.Source() == finder.Name && event.Type() == cloudevent.TypePrefix+"request" {
			requests[now.Sub(event.Time()).Truncate(day)]++
		}
	}
	for age := time.Duration(0); age < week; age += day {
		if got := requests[age]; math.Abs(got-want) > want/5 {
			t.Errorf("got %v requests to the finder in the day that ended %v ago, want about %.0f", got, age, want)
		}
	}
}
