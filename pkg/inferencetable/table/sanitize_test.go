/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table_test

import (
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

func TestSanitize(t *testing.T) {
	type X = table.Exchange
	type metadata = map[string]string
	longest := strings.Repeat("x", 64<<10)
	tests := []struct {
		name          string
		x, want       X
		wantTruncated bool
	}{
		{"long body", X{Request: longest + "x", UserID: longest}, X{Request: longest + "x", UserID: longest}, false},
		{"long label", X{UserID: longest + "x"}, X{UserID: longest}, true},
		{"cut inside a character", X{UserID: longest[4:] + "a😀"}, X{UserID: longest[4:] + "a\uFFFD"}, true},
		{
			"blank values",
			X{Model: " ", Component: "\t\u00a0", UserID: " a ", Output: " ", Metadata: metadata{"a": " ", "b": " b"}},
			X{UserID: " a ", Output: " ", Metadata: metadata{"a": "", "b": " b"}},
			false,
		},
		{"early time", X{Time: -1}, X{}, false},
		{"late time", X{Time: math.MaxInt64}, X{Time: table.MaxTimestamp}, false},
		{
			"invalid UTF-8",
			X{Output: "a\xff", RequestBinary: []byte{0xff}, Metadata: metadata{"k\xff": "v\xff"}},
			X{Output: "a\uFFFD", RequestBinary: []byte{0xff}, Metadata: metadata{"k\uFFFD": "v\uFFFD"}},
			false,
		},
		{"long attribute", X{Metadata: metadata{"a": longest + "x"}}, X{Metadata: metadata{"a": longest}}, true},
		{
			"too much metadata",
			X{Metadata: metadata{"a": longest, "b": longest, "c": longest, "d": longest}},
			X{Metadata: metadata{"a": longest, "b": longest, "c": longest}},
			true,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if isTruncated := test.x.Sanitize(); isTruncated != test.wantTruncated {
				t.Errorf("truncated: %t", isTruncated)
			}
			if diff := cmp.Diff(test.want, test.x); diff != "" {
				t.Errorf("(-want +got):\n%.1000s", diff)
			}
		})
	}
}

func TestExcerpt(t *testing.T) {
	for text, want := range map[string]string{
		"":                                  "",
		" two\r\n\tlines ":                  "two lines",
		"Where is \u202ethe\u2066 invoice?": "Where is the invoice?",
		"\u05d0 \u200f1":                    "\u05d0 \u200f1",
		"a\xffb":                            "ab",
		strings.Repeat("ü", 300):            strings.Repeat("ü", 300),
		strings.Repeat("😀", 1000) + "?":     strings.Repeat("😀", 120) + " … " + strings.Repeat("😀", 176) + "?",
	} {
		if got := table.Excerpt(text); got != want {
			t.Errorf("%.30q: got %q", text, got)
		}
	}
}

func TestSanitizeChangesNothingTheSecondTime(t *testing.T) {
	for padding := range 4 {
		text := strings.Repeat("x", padding) + strings.Repeat("a\xff", 30_000)
		x := &table.Exchange{Model: text, Metadata: map[string]string{"team": text}}
		x.Sanitize()
		model, team := x.Model, x.Metadata["team"]
		x.Sanitize()
		if x.Model != model || x.Metadata["team"] != team {
			t.Errorf("padding %d: got %d and %d bytes, want %d", padding, len(x.Model), len(x.Metadata["team"]), len(model))
		}
	}
}
