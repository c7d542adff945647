/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package webhook

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestWarningsFitTheAPIServer(t *testing.T) {
	const ends = endsWarning + "redact in LoggerBinding z for 1 service: a/b"
	for count := range 60 {
		for _, size := range []int{1, 101, 200, 1013, 5000} {
			warnings := append(slices.Repeat([]string{strings.Repeat("é", size)}, count), ends)
			got := limitWarnings(warnings)
			if total := utf8.RuneCountInString(strings.Join(got, "")); total > maxWarningRunes || got[0] != ends {
				t.Fatalf("%d of %d: got %d characters, and first %q", count, size, total, got[0])
			}
			last, fits := got[len(got)-1], count*size+len(ends) < maxWarningRunes-100
			if !strings.HasPrefix(last, "left out") {
				if len(got) != count+1 {
					t.Errorf("%d of %d: got %d warnings, and no word of the others", count, size, len(got))
				}
			} else if fits || !strings.HasPrefix(last, fmt.Sprintf("left out %d more", count+2-len(got))) {
				t.Errorf("%d of %d: got %q after %d warnings", count, size, last, len(got)-1)
			}
		}
	}
}
