/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package cli

import (
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/clitest"
)

// TestTableOfFirstReleaseIsRead holds the promise of docs/reference/stability.md, so never write its table again. That
// has a flushed file, a merged file of two days, an erasure and a score.
func TestTableOfFirstReleaseIsRead(t *testing.T) {
	const dir = "testdata/tables/v0.1.0"

	tests := map[string]string{
		"find parcel --where team=risk":   "Where is order 1003?",
		"find --where id=chatcmpl-1001":   "Parcel 1001 is on its way.",
		"find --where score.helpful<1":    "Where is order 1004?",
		"show order-1004":                 "0.25 vague (human, id reviewer): It gives no date.",
		"usage --by team --output csv":    "\nsupport,2,0,",
		"usage --by feature --output csv": "\ntracking,3,0,",
	}
	for commandLine, want := range tests {
		var output strings.Builder
		root := NewCommand("test", &output, &output)
		root.SetArgs(append(clitest.Split(commandLine), "--from", dir))
		if err := root.ExecuteContext(t.Context()); err != nil || !strings.Contains(output.String(), want) {
			t.Errorf("sidenote %s: got %v and this output, want %q:\n%s", commandLine, err, want, &output)
		}
	}
}
