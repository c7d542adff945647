/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// The promise: a day counts what each sender's latest report says about it, whatever is repeated or reordered.
func TestLatestReportCountsTheMissingRequests(t *testing.T) {
	midnight := time.Date(2026, 12, 21, 0, 0, 0, 0, time.UTC)
	report := func(sequence uint64, offset time.Duration, today, yesterday uint64) *receipt {
		sentAt := table.NewTimestamp(midnight.Add(offset))
		r := &receipt{kind: kindReport, sequence: sequence, sentAt: sentAt, missingRequests: [2]uint64{today, yesterday}}
		r.isUnsplit = sequence == 1
		decoded := decodeReceipts(string(appendReceipt(nil, r)))[0]
		if *decoded != *r {
			t.Fatalf("got %+v, want %+v", decoded, r)
		}
		return decoded
	}
	reports := []*receipt{
		report(1, -2*time.Minute, 30, 0), report(2, -time.Minute, 20, 0), report(2, -time.Minute, 20, 0),
		report(3, time.Minute, 9, 25), report(4, time.Hour, 0, 25), report(5, 49*time.Hour, 4, 0),
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		s := &sender{visitArrived: func(uint64, uint64, arrivalVisitor) {}}
		for _, i := range random.Perm(len(reports)) {
			s.add(reports[i])
		}
		now := midnight.Add(50 * time.Hour)
		v := newSummaries(midnight.Add(-oneDay), now, now)
		v.addSender(s)
		got := map[int]uint64{}
		for _, summary := range v.finish(nil) {
			if summary.MissingRequests > 0 {
				got[summary.Day.Day()] = summary.MissingRequests
			}
		}
		if fmt.Sprint(got) != "map[20:25 23:4]" {
			t.Fatalf("got the missing requests %v by day", got)
		}
	}
}

func TestOnlyMissingRequestsNeedTheNewFormat(t *testing.T) {
	for counts, want := range map[[2]uint64]bool{{}: false, {1, 0}: true, {0, 1}: true} {
		receipts := Receipts(nil).with(&record{receipt: &receipt{kind: kindReport, sequence: 1, missingRequests: counts}})
		if got := receipts.HasMissingRequests(); got != want {
			t.Errorf("%v: got %t, want %t", counts, got, want)
		}
	}
}
