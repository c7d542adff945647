/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package flaky

import (
	"os"
	"runtime"
	"testing"
)

func TestFailsOnOneCore(t *testing.T) {
	if runtime.GOMAXPROCS(0) == 1 {
		t.Error("failed on purpose")
	}
}

func TestExitsOnManyCores(*testing.T) {
	if runtime.GOMAXPROCS(0) == 16 {
		os.Exit(3)
	}
}
