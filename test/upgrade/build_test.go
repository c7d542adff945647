//go:build upgrade

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package upgrade

import (
	"strings"
	"testing"
)

func TestUpgradeNamesTheCommandForAMissingCommit(t *testing.T) {
	missing := strings.Repeat("1", 40)
	want := "git fetch origin " + missing
	if err := checkCommit(root(t), missing); err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v, want an error that ends in %q", err, want)
	}
}
