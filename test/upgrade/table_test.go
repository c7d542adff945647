//go:build upgrade

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package upgrade

import "testing"

func TestUpgradeAfterCleanStop(t *testing.T) {
	t.Parallel()
	Table{}.Test(t)
}

func TestUpgradeAfterKill(t *testing.T) {
	t.Parallel()
	Table{IsKilled: true}.Test(t)
}

func TestUpgradeOfTableFixtures(t *testing.T) {
	t.Parallel()
	later := endedMonth.AddDate(0, 2, 0)
	killed := storedData[tableRecord]{name: "table", write: func(t *testing.T, writer Build, dir string) tableRecord {
		return Table{IsKilled: true}.fill(t, writer, dir, nil, func(last *server) { last.sendSettled(later) })
	}}
	open := func(t *testing.T, dir string, record tableRecord) Answers {
		return takeOver(t, dir, nil, record, func(s *server) { s.send(sidecarTraffic(5, later)...) })
	}

	ownDir := t.TempDir()
	own := open(t, ownDir, killed.write(t, Current, ownDir))
	killed.forEachFixture(t, listedCommits(), func(t *testing.T, dir string, record tableRecord) {
		open(t, dir, record).AssertEqual(t, own)
	})
}
