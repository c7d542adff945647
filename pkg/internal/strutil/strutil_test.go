/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package strutil_test

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

func TestCount(t *testing.T) {
	for _, test := range []struct {
		number     int
		noun, want string
	}{
		{0, "file", "0 files"},
		{1, "body", "1 body"},
		{2, "body", "2 bodies"},
		{2, "day", "2 days"},
	} {
		if got := strutil.Count(test.number, test.noun); got != test.want {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}
