/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package head_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/storage/fsync"
	"github.com/sidenote-dev/sidenote/pkg/storage/internal/head"
)

// Damage is either refused with the remedy, or is in a part of the file that the head can do without.
func TestDamagedCheckpoint(t *testing.T) {
	const sectorBytes = 512
	dir := t.TempDir()
	h := openHead(t, head.Options{Dir: dir})
	for i := range 30 {
		appendEvents(t, h, fmt.Sprintf("request c%d seq=%d", i, 1+200*i), fmt.Sprintf("response c%d", i))
	}
	check(t, h.CutSegment())
	check(t, h.Close())
	intact, err := os.ReadFile(filepath.Join(dir, "checkpoint.db"))
	check(t, err)

	isRefused := func(content []byte) bool {
		dir := t.TempDir()
		check(t, os.WriteFile(filepath.Join(dir, "checkpoint.db"), content, 0o600))
		h, err := head.Open(head.Options{Dir: dir, Syncer: fsync.None{}})
		if err != nil {
			if !strings.Contains(err.Error(), "delete it") {
				t.Errorf("got %v, want the remedy", err)
			}
			return true
		}
		defer h.Close()
		appendEvents(t, h, exchangeEvents(300)...)
		check(t, h.CutSegment())
		_, err = h.Completeness(time.Time{}, noon)
		check(t, err)
		check(t, h.ExpireDuplicates(noon.AddDate(1, 0, 0)))
		check(t, h.ExpireAgents(noon.AddDate(1, 0, 0)))
		return false
	}

	if isRefused(intact) {
		t.Fatal("the intact file is refused")
	}
	if !isRefused(bytes.ReplaceAll(intact, []byte(`{"`), []byte{0, 0})) {
		t.Error("a damaged history is accepted")
	}
	usedBytes := len(bytes.TrimRight(intact, "\x00"))
	for size := 8 * sectorBytes; size < usedBytes; size += 8 * sectorBytes {
		if !isRefused(intact[:size]) {
			t.Errorf("the first %d of %d bytes are accepted", size, usedBytes)
		}
	}
	for _, filler := range []byte{0, 0x5a} {
		numRefused := 0
		for offset := 0; offset < usedBytes; offset += sectorBytes {
			damaged := bytes.Clone(intact)
			copy(damaged[offset:], bytes.Repeat([]byte{filler}, sectorBytes))
			if !bytes.Equal(damaged, intact) && isRefused(damaged) {
				numRefused++
			}
		}
		if numRefused == 0 {
			t.Errorf("no sector of bytes %#x is refused", filler)
		}
	}
}
