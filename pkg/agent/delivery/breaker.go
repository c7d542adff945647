/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import "time"

const (
	firstWindow = 8
	lastWindow  = 64
	growsEvery  = 100 * time.Millisecond
	// hangsAfter is when one more attempt may begin beside those that have no response: a receiver that is
	// back is noticed before they time out.
	hangsAfter = 10 * time.Second

	failuresInARow = 3
	firstPause     = 200 * time.Millisecond
	longestPause   = 10 * time.Second
)

// gate says how many attempts a receiver gets at the same time. If that many fail in a row, and at least
// three, it gets none for a pause, and then one at a time until it takes an event. From then on the
// number grows by one in 100 ms at most. So a Broker that has just come back is spared.
type gate struct {
	window, inFlight int
	// failures and pauses are those in a row.
	failures, pauses int
	failingSince     time.Time
	until            time.Time // the end of the pause
	begun            time.Time // the youngest attempt
	grown            time.Time // the last change of window
	// era counts pauses. The result of an attempt from an earlier one says nothing any more.
	era int
}

// open reports whether an attempt may begin now.
func (g *gate) open(now time.Time) bool {
	return !now.Before(g.until) && (g.inFlight < g.window || now.Sub(g.begun) >= hangsAfter)
}

// failing reports whether the receiver has taken nothing since its last pause.
func (g *gate) failing() bool { return g.pauses > 0 }

// reset forgets everything: it is another receiver now.
func (g *gate) reset() { *g = gate{window: firstWindow, era: g.era + 1} }

func (g *gate) begin(now time.Time) (era int) {
	g.inFlight++
	g.begun = now
	return g.era
}

// ended takes the result of an attempt: whether the receiver gave a final response, and how long it asked
// to be left alone. random is in [0, 1).
func (g *gate) ended(now time.Time, era int, final bool, retryAfter time.Duration, random float64) {
	if era != g.era {
		return
	}
	full := g.inFlight >= g.window
	g.inFlight--
	switch {
	case final:
		g.failures, g.pauses = 0, 0
		g.window = max(g.window, g.inFlight+1) // Those that hang don't hold the others.
		if full && g.window < lastWindow && now.Sub(g.grown) >= growsEvery {
			g.window, g.grown = g.window+1, now
		}
	case g.failures+1 < max(g.window, failuresInARow) && !g.failing() && retryAfter == 0:
		g.failures++
	default:
		if !g.failing() {
			g.failingSince = now
		}
		pause := min(firstPause<<min(g.pauses, 10), longestPause)
		pause = max(retryAfter, time.Duration((1+random)/2*float64(pause)))
		*g = gate{window: 1, pauses: g.pauses + 1, failingSince: g.failingSince, until: now.Add(pause), era: g.era + 1}
	}
}
