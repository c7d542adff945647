//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
)

const oneYear = 365 * 24 * time.Hour

// TestTableCombinedFaults subjects one table server to kills, a corrupt file and clock skew in random order, with
// malicious events in between.
func TestTableCombinedFaults(t *testing.T) {
	runParallel(t, func(t *testing.T, rng *rand.Rand) {
		h := newTableHarness(t, rng)
		scenarios := []func(){
			func() { runKillScenario(h) },
			func() { runCorruptFileScenario(h) },
			func() { runClockSkewScenario(h, pickOne(rng, oneYear, -oneYear), pickOne(rng, true, false)) },
		}
		shuffle(rng, scenarios)

		for i, runScenario := range scenarios {
			userID := fmt.Sprint("user-", i)
			events := slices.Concat(
				h.validEvents(userID, 50, sidenoteFormat, kserveFormat),
				h.maliciousEvents(300, tableAttributeNames...),
			)
			shuffle(rng, events)
			h.deliver(events)
			h.verify()

			runScenario()

			eraseUser(h, userID)
			h.verify()
			if t.Failed() {
				return
			}
		}
	})
}

// TestTableSurvivesMaliciousEvents checks that no value of any attribute affects the valid exchanges.
func TestTableSurvivesMaliciousEvents(t *testing.T) {
	const userID = "regular-user"

	for _, attributeName := range tableAttributeNames {
		t.Run(attributeName, func(t *testing.T) {
			runParallel(t, func(t *testing.T, rng *rand.Rand) {
				h := newTableHarness(t, rng)
				events := slices.Concat(
					h.validEvents(userID, 20, sidenoteFormat, kserveFormat),
					h.maliciousEvents(2*len(maliciousValues), attributeName), // Each value in both content modes.
				)
				shuffle(rng, events)
				h.deliver(events)
				h.verify()
			})
		})
	}

	t.Run("too many attributes", func(t *testing.T) {
		runParallel(t, func(t *testing.T, rng *rand.Rand) {
			h := newTableHarness(t, rng)
			events := h.validEvents(userID, 20, sidenoteFormat)
			h.deliver(append(events, h.eventWithTooManyAttributes()))
			h.verify()

			eraseUser(h, userID)
			h.verify()
		})
	})
}

// TestTableSurvivesClockSkew briefly skews the clock by a year while exchanges are waiting for their second event. The
// server may also start with a skewed clock, as on a machine that has not synchronized its time yet.
func TestTableSurvivesClockSkew(t *testing.T) {
	tests := []struct {
		name    string
		skew    time.Duration
		restart bool
	}{
		{name: "ahead", skew: oneYear},
		{name: "behind", skew: -oneYear},
		{name: "ahead at startup", skew: oneYear, restart: true},
		{name: "behind at startup", skew: -oneYear, restart: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			runParallel(t, func(t *testing.T, rng *rand.Rand) {
				runClockSkewScenario(newTableHarness(t, rng), tt.skew, tt.restart)
			})
		})
	}
}

// TestTableDetectsForgedSequenceNumbers sends events that reuse an agent's past and future sequence numbers.
// They must not displace the agent's own events, and the completeness page must reflect them.
func TestTableDetectsForgedSequenceNumbers(t *testing.T) {
	runParallel(t, func(t *testing.T, rng *rand.Rand) {
		const userID = "regular-user"
		h := newTableHarness(t, rng)
		pastEvents := h.validEvents(userID, 50, sidenoteFormat)
		h.deliver(pastEvents)
		pageBefore := h.get("/models/losses").body

		futureEvents := h.validEvents(userID, 50, sidenoteFormat)
		agentEvents := slices.Concat(pastEvents, futureEvents)
		forgedEvents := h.validEvents(userID, 100, sidenoteFormat)
		for i, event := range forgedEvents {
			event.attributes["agentsequence"] = agentEvents[i%len(agentEvents)].attributes["agentsequence"]
		}
		h.deliver(forgedEvents)
		h.deliver(futureEvents)
		h.verify()

		if pageAfter := h.get("/models/losses").body; pageAfter == pageBefore {
			tableBody := regexp.MustCompile(`(?s)<tbody>.*</tbody>`).FindString(pageAfter)
			t.Errorf("the page is unchanged after forged events: %s", tableBody)
		}

		var total completeness.Summary
		h.callAPI("Completeness", func(ctx context.Context) error {
			summaries, err := h.api.Completeness(ctx, h.startDay)
			for _, summary := range summaries {
				total.Merge(summary)
			}
			return err
		})
		if total.Conflicts == 0 {
			t.Errorf("got completeness %q after forged events, want conflicts", total)
		}
	})
}

// runKillScenario kills the server at random moments: first during ingestion and merges, and then while merges,
// retention, queries and an erasure run beside each other.
func runKillScenario(h *tableHarness) {
	const userID, expiredUserID = "kill-test-user", "expired-user"
	h.ageDays = 2 * retentionDays
	expiredEvents := h.validEvents(expiredUserID, 50, sidenoteFormat, kserveFormat)
	h.ageDays = 1
	defer func() { h.ageDays = 0 }()
	events := slices.Concat(
		h.validEvents(userID, 300, sidenoteFormat, kserveFormat),
		h.validEvents("kill-test-bystander", 100, sidenoteFormat, kserveFormat),
	)
	shuffle(h.rng, events)
	h.withRandomKills(func() { h.deliver(events) })
	// Retention runs in the first cycle of each process, so these stay until the next start.
	h.flush(1)
	h.deliver(expiredEvents)
	// Which of these exchanges a query finds beside retention is a matter of timing.
	expired := h.takeExchanges(expiredUserID)
	h.verify()
	h.checkIsMerged()

	// These are too few events for deliver to merge their files.
	for range 5 {
		h.deliver(h.validEvents(userID, 10, sidenoteFormat, kserveFormat))
		h.deliver(h.validEvents("kill-test-bystander", 10, sidenoteFormat, kserveFormat))
	}
	h.killAndRestart()
	h.withRandomKills(func() {
		var background sync.WaitGroup
		defer background.Wait()
		background.Go(func() { h.post("/compact") })
		background.Go(func() { h.post("/expire") })
		h.checkRows("Select", h.selectRows())
		eraseUser(h, userID)
		h.checkRows("Select", h.selectRows())
	})
	for id, exchange := range expired {
		exchange.erased = true
		h.exchanges[id] = exchange
	}
	h.verify()
	h.checkIsMerged()
}

// takeExchanges removes the exchanges of a user from the expected ones, and returns them.
func (h *tableHarness) takeExchanges(userID string) map[string]*expectedExchange {
	taken := make(map[string]*expectedExchange)
	for id, exchange := range h.exchanges {
		if exchange.userID() == userID {
			taken[id] = exchange
			delete(h.exchanges, id)
		}
	}
	return taken
}

// runClockSkewScenario skews the server's clock for one flush cycle, halfway through a batch of events.
// If restart is true, the server is restarted first, so that its very first flush uses the skewed clock.
func runClockSkewScenario(h *tableHarness, skew time.Duration, restart bool) {
	const userID = "clock-test-user"
	events := h.validEvents(userID, 100, sidenoteFormat, kserveFormat)
	half := len(events) / 2
	h.deliver(events[:half])

	h.clockSkew = skew
	if restart {
		h.killAndRestart()
	}
	h.flush(1)
	h.deliver(h.validEvents(userID, 10, sidenoteFormat, kserveFormat))

	h.clockSkew = 0
	h.flush(100) // This stands for 100 minutes with a correct clock.
	h.deliver(events[half:])
	h.verify()
}

// runCorruptFileScenario adds a file that is not valid Parquet. Queries and erasure must skip it and report its name.
// The unit tests in pkg/inferencetable/table cover more kinds of unreadable files.
func runCorruptFileScenario(h *tableHarness) {
	h.t.Helper()
	const userID = "corruption-test-user"
	h.deliver(h.validEvents(userID, 50, sidenoteFormat, kserveFormat))

	partitionDir := filepath.Join(h.dir, "requests", time.Now().UTC().Format("month=2006-01"))
	if err := os.MkdirAll(partitionDir, 0o700); err != nil {
		h.t.Fatal(err)
	}
	// The file is named like a block that spans the day, or as a user might name it.
	name := pickOne(h.rng, "models.000000-235959.", "copy-") + uuid.NewV7().String() + ".parquet"
	if err := os.WriteFile(filepath.Join(partitionDir, name), []byte("not Parquet"), 0o600); err != nil {
		h.t.Fatal(err)
	}
	h.corruptFiles = append(h.corruptFiles, name)
	h.verify()

	eraseUser(h, userID)
	h.verify()
}

func userFilter(userID string) table.Filter {
	return table.Filter{Where: map[string][]string{"userid": {userID}}}
}

// eraseUser deletes all exchanges of a user. It then redelivers their events, as a Broker might, which must not bring
// them back.
func eraseUser(h *tableHarness, userID string) {
	h.t.Helper()
	generation := h.generation.Load()
	var result erasure.Result
	h.callAPI("Erase", func(ctx context.Context) (err error) {
		result, err = h.api.Erase(ctx, erasure.Request{Filter: userFilter(userID)})
		return err
	})
	h.checkUnreadable("Erase", result.Unreadable)

	var erasedCount int
	var erasedEvents []tableEvent
	for _, exchange := range h.exchanges {
		if exchange.userID() != userID {
			continue
		}
		if !exchange.erased {
			erasedCount++
		}
		exchange.erased = true
		erasedEvents = append(erasedEvents, exchange.events...)
	}

	// After a kill, the count covers only what the interrupted attempt had not yet erased.
	interrupted := !h.ranWithoutKillSince(generation)
	if !interrupted && result.Exchanges != erasedCount {
		h.t.Errorf("Erase: got %d erased exchanges, want %d", result.Exchanges, erasedCount)
	}

	h.deliver(erasedEvents)
}
