/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package docs

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestReadmeIsShort(t *testing.T) {
	const wordLimit = 950
	if words := len(strings.Fields(readFile(t, "README.md"))); words >= wordLimit {
		t.Errorf("the README has %d words, want fewer than %d: move details to the manual", words, wordLimit)
	}
}

func TestManualIsShort(t *testing.T) {
	const maxWords = 56_500
	words := 0
	for path, content := range readMarkdownFiles(t) {
		isInManual := strings.HasPrefix(filepath.ToSlash(path), "../docs/")
		isGenerated := strings.HasPrefix(content, "<!-- Code generated ")
		if isInManual && !isGenerated {
			words += len(strings.Fields(content))
		}
	}
	if words == 0 {
		t.Fatal("found no handwritten pages")
	}
	if words > maxWords {
		t.Errorf("the manual has %d handwritten words, want at most %d: drop repetitions and rare caveats",
			words, maxWords)
	}
}
