/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/completeness"
)

func TestDayOfDamagedFileIsNotComplete(t *testing.T) {
	dir := t.TempDir()
	now := time.Now()
	s, sender := openIdleServer(t, db.Options{Dir: dir, Now: func() time.Time { return now }})
	sendExchange(sender, "first")
	mustSucceed(t, s.DB.Flush(t.Context()))
	files, _ := filepath.Glob(filepath.Join(dir, "requests", "month=*", "*"))
	content, err := os.ReadFile(files[0])
	mustSucceed(t, err)

	assertDamaged := func(when string, want bool) {
		t.Helper()
		summaries, err := s.Database.Completeness(t.Context(), time.Now().Add(-time.Hour))
		mustSucceed(t, err)
		isDamaged := func(summary completeness.Summary) bool { return summary.Limit == completeness.LimitDamaged }
		if got := slices.ContainsFunc(summaries, isDamaged); got != want {
			t.Errorf("%s: got the summaries %q, want a damaged day: %t", when, summaries, want)
		}
	}

	mustSucceed(t, os.Truncate(files[0], 100))
	_, err = table.Count(t.Context(), s.Database, table.Filter{})
	mustSucceed(t, err)
	assertDamaged("after a query of a corrupt file", true)

	mustSucceed(t, os.WriteFile(files[0], content, 0o600))
	now = now.Add(23 * time.Hour)
	assertDamaged("within a day", true)
	now = now.Add(time.Hour)
	assertDamaged("a day after the last query that skipped the file", false)
}

func TestDamagedFileLeavesOtherDaysOfItsMonthComplete(t *testing.T) {
	dir := t.TempDir()
	s, sender := openIdleServer(t, db.Options{Dir: dir})
	sendExchange(sender, "first")
	mustSucceed(t, s.DB.Flush(t.Context()))
	today := time.Now().UTC()
	otherDay := today.Day()%28 + 1
	name := fmt.Sprintf("month=%s/a.%02dT120000-%02[2]dT120000.01900000-0000-7000-8000-000000000001.parquet",
		today.Format("2006-01"), otherDay)
	mustSucceed(t, os.WriteFile(filepath.Join(dir, "requests", name), []byte("PAR1"), 0o600))

	count, err := table.Count(t.Context(), s.Database, table.Filter{})
	mustSucceed(t, err)
	summaries, err := s.Database.Completeness(t.Context(), today.Add(-time.Hour))
	mustSucceed(t, err)
	if len(count.Unreadable) != 1 || len(summaries) != 1 || summaries[0].Limit == completeness.LimitDamaged {
		t.Errorf("got the unreadable files %v and the summaries %q, want one of each, and no damaged day",
			count.Unreadable, summaries)
	}
}
