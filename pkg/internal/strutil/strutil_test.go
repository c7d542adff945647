/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package strutil_test

import (
	"strings"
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

func TestShortening(t *testing.T) {
	for _, test := range []struct {
		s                                  string
		limit                              int
		clipped, truncated, truncatedRunes string
	}{
		{"Köln", 5, "Köln", "Köln", "Köln"},
		{"Köln", 4, "Köl", "Köl…", "Köln"},
		{"Köln", 2, "K", "K…", "Kö…"},
		{"a\xffb", 3, "ab", "a\xffb", "a\xffb"},
	} {
		got := [...]string{
			strutil.Clip(test.s, test.limit),
			strutil.Truncate(test.s, test.limit),
			strutil.TruncateRunes(test.s, test.limit),
		}
		if want := [...]string{test.clipped, test.truncated, test.truncatedRunes}; got != want {
			t.Errorf("%q at %d: got %q, want %q", test.s, test.limit, got, want)
		}
	}
}

func TestCommonPrefixLen(t *testing.T) {
	for _, length := range []int{0, 1, 1023, 1024, 2500} {
		prefix := strings.Repeat("x", length)
		for _, ends := range [][2]string{{"", ""}, {"a", ""}, {"", "b"}, {"a" + prefix, "b" + prefix}} {
			if got := strutil.CommonPrefixLen(prefix+ends[0], prefix+ends[1]); got != length {
				t.Errorf("got %d, want %d", got, length)
			}
		}
	}
}

func TestWordStart(t *testing.T) {
	// The bar marks the offset.
	for text, want := range map[string]string{
		`{"name":"i|ssue_refund"}`:      `issue_refund"}`,
		"a |word":                       "word",
		"wo|rd":                         "word",
		strings.Repeat("A", 21) + "|BC": "BC",
		strings.Repeat("語", 9) + "\xe6|\x9d\xb1京": "東京",
	} {
		before, after, _ := strings.Cut(text, "|")
		whole := before + after
		if got := whole[strutil.WordStart(whole, len(before)):]; got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
