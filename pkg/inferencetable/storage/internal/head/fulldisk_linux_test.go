/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head_test

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/head"
)

func TestFullDisk(t *testing.T) {
	// The limit on file sizes applies to a whole process.
	const childVariable = "SIDENOTE_TEST_FULL_DISK"
	if os.Getenv(childVariable) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestFullDisk$")
		child.Env = append(os.Environ(), childVariable+"=1")
		if output, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, output)
		}
		return
	}

	var original syscall.Rlimit
	check(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &original))
	limitFiles := func(size uint64) {
		check(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: size, Max: original.Max}))
	}
	dir := t.TempDir()
	h := openHead(t, head.Options{Dir: dir})
	requireFull := func(operation string, err error) {
		t.Helper()
		if !errors.Is(err, syscall.EFBIG) {
			t.Fatalf("%s: got %v, want EFBIG", operation, err)
		}
	}

	const exchanges = 5
	for n := 1; n <= exchanges; n++ {
		events := exchangeEvents(n)
		appendEvents(t, h, events[0])
		paths := segmentPaths(t, dir)
		info, err := os.Stat(paths[len(paths)-1])
		check(t, err)
		before := h.Stats()

		// A part of each record fits.
		limitFiles(uint64(info.Size()) + uint64(20*n))
		requireFull("append", h.Append(t.Context(), newEvent(events[1], noon)))
		requireFull("append again", h.Append(t.Context(), newEvent(events[1], noon)))
		requireFull("expire", h.ExpirePending(noon, noon))
		limitFiles(10)
		requireFull("cut", h.CutSegment())
		if after := h.Stats(); after.UnflushedRows != before.UnflushedRows || len(readAll(t, h)) != n {
			t.Fatalf("failed writes changed %+v to %+v", before, after)
		}
		// The new segment fits, but not the checkpoint.
		limitFiles(100)
		requireFull("checkpoint", h.CutSegment())

		limitFiles(original.Cur)
		appendEvents(t, h, events[1])
	}
	requireEachOnce(t, readAll(t, h), exchanges)

	// Flushed segments must stay until a checkpoint has their receipts.
	limitFiles(100)
	requireFull("checkpoint", h.CutSegment())
	for _, id := range h.ClosedSegments() {
		requireFull("remove", h.RemoveSegment(id))
	}
	check(t, h.Close())
	limitFiles(original.Cur)

	h = openHead(t, head.Options{Dir: dir})
	for n := 1; n <= exchanges; n++ {
		appendEvents(t, h, exchangeEvents(n)...)
	}
	if rows := readAll(t, h); len(rows) != 0 {
		t.Errorf("got %d rows from duplicates of flushed events, want none", len(rows))
	}
}
