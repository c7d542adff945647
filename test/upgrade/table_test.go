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
