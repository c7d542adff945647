/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/completeness"
)

func TestDayOfDamagedFileIsNotComplete(t *testing.T) {
	dir := t.TempDir()
	now := time.Now()
	s, sender := openIdleServer(t, db.Options{Dir: dir, Now: func() time.Time { return now }})
	sendExchange(sender, "first")
	mustSucceed(t, s.DB.Flush(t.Context()))
	files, _ := filepath.Glob(filepath.Join(dir, "requests", "day=*", "*"))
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
