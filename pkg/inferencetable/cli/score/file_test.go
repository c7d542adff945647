/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package score

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestLimitOfAFile(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "scores.csv"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for size, want := range map[int64]error{maxFileBytes: nil, maxFileBytes + 1: errFileTooLarge} {
		if err := file.Truncate(size); err != nil {
			t.Fatal(err)
		}
		if _, err := makeRereadable(file); !errors.Is(err, want) {
			t.Errorf("%d bytes: got error %v, want %v", size, err, want)
		}
	}
}
