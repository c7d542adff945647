//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// minSyncs is the least number of fsyncs of a flush, a merge or an erasure: they write at least two files, and sync
// the content and the name of each.
const minSyncs = 4

// TestTableSurvivesKillDuringFlush kills the server at the first fsync of a flush, then at the second of another flush,
// and so on until a flush completes. Each row must be returned exactly once, before and after the next flush.
func TestTableSurvivesKillDuringFlush(t *testing.T) {
	runParallel(t, func(t *testing.T, rng *rand.Rand) {
		h := newTableHarness(t, rng)
		for syncNumber, wasKilled := 1, true; wasKilled && !t.Failed(); syncNumber++ {
			h.deliver(h.validEvents("regular-user", 5, sidenoteFormat, kserveFormat))
			// The flush has to carry this pending event over to the next segment.
			unanswered := h.newExchange("regular-user")
			h.deliver(unanswered.events[:1])

			wasKilled = h.killAtSync(syncNumber, "/stall/flush", nil)
			h.deliver(unanswered.events[1:])
			h.verifyQueries()

			h.flush(1)
			h.checkRows("Parquet files", h.scanFiles())
		}
		h.verify()
	})
}

// TestTableSurvivesKillDuringErasure does the same for the erasure of a user who has rows in blocks, rows in the head
// and a pending event. The other users must lose nothing, and repeating the erasure must finish it.
func TestTableSurvivesKillDuringErasure(t *testing.T) {
	runParallel(t, func(t *testing.T, rng *rand.Rand) {
		h := newTableHarness(t, rng)
		for syncNumber, wasKilled := 1, true; wasKilled && !t.Failed(); syncNumber++ {
			userID := fmt.Sprint("erased-user-", syncNumber)
			deliverForBothUsers := func() {
				h.deliver(h.validEvents(userID, 2, sidenoteFormat, kserveFormat))
				h.deliver(h.validEvents("regular-user", 1, sidenoteFormat, kserveFormat))
			}
			deliverForBothUsers()
			h.flush(1)
			deliverForBothUsers()

			neverAnswered := h.newExchange(userID)
			neverAnswered.events = neverAnswered.events[:1]
			h.deliver(neverAnswered.events)
			unanswered := h.newExchange("regular-user")
			h.deliver(unanswered.events[:1])

			wasKilled = h.killAtSync(syncNumber, "/stall/erase", url.Values{"userid": {userID}})
			h.deliver(unanswered.events[1:])

			// Each of the user's exchanges is either gone or intact.
			rows := h.selectRows()
			for id, exchange := range h.exchanges {
				hasID := func(row tableRow) bool { return row.CorrelationID == id }
				if exchange.userID() == userID && !slices.ContainsFunc(rows, hasID) {
					exchange.erased = true
				}
			}
			h.verifyQueries()

			eraseUser(h, userID)
			h.checkNoPartialBlocks()
			h.flush(1)
			h.checkRows("Parquet files", h.scanFiles())
		}
		h.verify()
	})
}

// TestTableSurvivesKillDuringMerge does the same for a merge. An erasure follows before the next round, so it has to
// reach the inputs that the kill has left, and the merge that is repeated must not bring its rows back.
func TestTableSurvivesKillDuringMerge(t *testing.T) {
	runParallel(t, func(t *testing.T, rng *rand.Rand) {
		h := newTableHarness(t, rng)
		h.ageDays = 1
		h.deliver(h.validEvents("regular-user", 1, sidenoteFormat))
		h.flush(1)
		for syncNumber, wasKilled := 1, true; wasKilled && !t.Failed(); syncNumber++ {
			userID := fmt.Sprint("erased-user-", syncNumber)
			h.deliver(h.validEvents(userID, 1, sidenoteFormat, kserveFormat))
			h.deliver(h.validEvents("regular-user", 1, sidenoteFormat, kserveFormat))
			h.flush(1)

			wasKilled = h.killAtSync(syncNumber, "/stall/compact", nil)
			h.verifyQueries()

			eraseUser(h, userID)
			h.checkNoPartialBlocks()
			h.checkRows("Parquet files", h.scanFiles())
			h.post("/compact")
			h.checkRows("Parquet files", h.scanFiles())
			h.checkIsMerged()
		}
		h.verify()
	})
}

// TestTableQuarantinesCorruptHeadRecord flips a bit in a row that is not flushed yet. No other exchange may be affected,
// and every query must report the loss until the operator deletes the quarantined data.
func TestTableQuarantinesCorruptHeadRecord(t *testing.T) {
	tests := []struct {
		name string
		// laterExchanges is at least 1, because invalid bytes at the end of the log look like an interrupted write.
		laterExchanges int
		restart        bool
	}{
		{name: "recent row", laterExchanges: 1},
		{name: "recent row at startup", laterExchanges: 1, restart: true},
		{name: "closed segment", laterExchanges: 30},
		{name: "closed segment at startup", laterExchanges: 30, restart: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			runParallel(t, func(t *testing.T, rng *rand.Rand) {
				const userID = "regular-user"
				h := newTableHarness(t, rng)
				h.deliver(h.validEvents(userID, 20, sidenoteFormat, kserveFormat))
				victim := h.newExchange("unlucky-user")
				h.deliver(victim.events)
				// These are too few events for deliver to flush.
				h.deliver(h.validEvents(userID, tt.laterExchanges, sidenoteFormat, kserveFormat))

				delete(h.exchanges, victim.plan.id())
				h.corruptFiles = []string{h.corruptHead(victim.plan.id())}
				if tt.restart {
					h.killAndRestart()
				}
				h.verify()
				h.checkRemainsOf(victim)

				h.killAndRestart()
				eraseUser(h, userID)
				h.deliver(h.validEvents("later-user", 10, sidenoteFormat, kserveFormat))
				h.verify()

				if err := os.RemoveAll(filepath.Join(h.dir, "head", "quarantine")); err != nil {
					t.Fatal(err)
				}
				h.corruptFiles = nil
				h.verify()
				h.checkRemainsOf(victim)
			})
		})
	}
}

// newExchange generates one valid exchange. Its events are the request and the response.
func (h *tableHarness) newExchange(userID string) *expectedExchange {
	event := h.validEvents(userID, 1, sidenoteFormat)[0]
	return h.exchanges[event.attributes["correlationid"].(string)]
}

// killAtSync starts an operation, and kills and restarts the server when that reaches the fsync with the given number,
// counted from 1. It returns false if the operation completed with fewer.
func (h *tableHarness) killAtSync(syncNumber int, path string, parameters url.Values) bool {
	h.t.Helper()
	header := http.Header{stallHeader: {strconv.Itoa(syncNumber)}}
	resp, ok := h.do(http.MethodPost, path+"?"+parameters.Encode(), header, nil)
	switch {
	case !ok:
		h.t.FailNow()
	case resp.statusCode == http.StatusAccepted:
		h.killAndRestart()
		return true
	case resp.statusCode != http.StatusOK:
		h.t.Fatalf("%s: got status %d, want 200 or 202: %.300s", path, resp.statusCode, resp.body)
	case syncNumber <= minSyncs:
		h.t.Errorf("%s: got %d fsyncs, want at least %d", path, syncNumber-1, minSyncs)
	}
	return false
}

// corruptHead flips a bit in the last occurrence of a text in the head's log, and returns the ID of that segment.
func (h *tableHarness) corruptHead(text string) string {
	h.t.Helper()
	paths, err := filepath.Glob(filepath.Join(h.dir, "head", "*.log"))
	if err != nil {
		h.t.Fatal(err)
	}
	for _, path := range slices.Backward(paths) {
		content, err := os.ReadFile(path)
		if err != nil {
			h.t.Fatal(err)
		}
		offset := bytes.LastIndex(content, []byte(text))
		if offset < 0 {
			continue
		}

		content[offset+h.rng.IntN(len(text))] ^= 1 << h.rng.IntN(8)
		if err := os.WriteFile(path, content, 0o600); err != nil {
			h.t.Fatal(err)
		}
		_, segmentID, _ := strings.Cut(strings.TrimSuffix(filepath.Base(path), ".log"), "-")
		return segmentID
	}
	h.t.Fatalf("none of the segments %q contains %q", paths, text)
	return ""
}

// checkRemainsOf checks that an exchange with a corrupt row is not returned with altered data. Its first event may
// survive, because that has a record of its own.
func (h *tableHarness) checkRemainsOf(exchange *expectedExchange) {
	h.t.Helper()
	var rowCount int
	for _, row := range h.selectRows() {
		if _, isExpected := h.exchanges[row.CorrelationID]; isExpected {
			continue
		}
		rowCount++
		isAltered := func(body string) bool { return !slices.Contains(exchange.bodies(), body) }
		if row.CorrelationID != exchange.plan.id() || slices.ContainsFunc(row.bodies(), isAltered) {
			h.t.Errorf("got the altered row %q, want nothing or an intact part of %q", row.CorrelationID, exchange.plan.id())
		}
	}
	if rowCount > 1 {
		h.t.Errorf("got %d rows of %s, want at most 1", rowCount, exchange.plan.id())
	}
}

// checkNoPartialBlocks checks that no temporary file is left outside the head. It would be compressed, so scanFiles
// could not find erased data in it.
func (h *tableHarness) checkNoPartialBlocks() {
	h.t.Helper()
	for _, pattern := range []string{".tmp-*", "*/.tmp-*"} {
		if paths, err := filepath.Glob(filepath.Join(h.dir, pattern)); err != nil || len(paths) > 0 {
			h.t.Errorf("got the temporary files %q after an erasure, want none (error: %v)", paths, err)
		}
	}
}
