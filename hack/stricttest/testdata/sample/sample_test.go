/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package sample has a test for each outcome.
package sample

import (
	"os"
	"testing"
)

func TestPass(t *testing.T) {
	t.Run("first case", func(t *testing.T) { t.Log("log of a pass") })
}

func TestFail(t *testing.T) {
	t.Error("log of a failure")
}

func TestSkip(t *testing.T) {
	t.Run("case", func(t *testing.T) { t.Skip("no strace") })
}

func TestCrash(t *testing.T) {
	t.Log("log before a crash")
	os.Exit(3)
}

func FuzzSkip(f *testing.F) {
	f.Add(0)
	f.Fuzz(func(t *testing.T, _ int) { t.Skip("unsuitable input") })
}
