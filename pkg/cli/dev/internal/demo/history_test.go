/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package demo

import (
	"math"
	"testing"
	"time"
)

// A chart must show no step where the live traffic begins.
func TestHistoryEndsAtTheLiveRate(t *testing.T) {
	const (
		period = 3 * time.Hour
		// Half of the visits are one request to the finder.
		want = float64(period/visitInterval) / 2
	)
	now := time.Now()
	history, err := NewHistory(t.Context(), now)
	if err != nil {
		t.Fatal(err)
	}
	var got float64
	for _, event := range history.Events {
		if event.Source() == finder.Name && event.Type() == eventTypePrefix+"request" && now.Sub(event.Time()) < period {
			got++
		}
	}
	if math.Abs(got-want) > want/5 {
		t.Errorf("got %v requests to the finder in the last %v, want about %v", got, period, want)
	}
}
