/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package wildcard

import "testing"

func TestMatch(t *testing.T) {
	tests := []struct {
		pattern string
		input   string
		want    bool
	}{
		{pattern: "", input: "", want: true},
		{pattern: "", input: "a", want: false},
		{pattern: "a", input: "a", want: true},
		{pattern: "a", input: "ab", want: false},
		{pattern: "*", input: "", want: true},
		{pattern: "*", input: "a/b", want: true},
		{pattern: "a*", input: "a/b", want: true},
		{pattern: "a*", input: "ba", want: false},
		{pattern: "*b", input: "a/b", want: true},
		{pattern: "a*b", input: "a/x/b", want: true},
		{pattern: "a*a", input: "a", want: false},
		{pattern: "a*b*c", input: "a-b-c", want: true},
		{pattern: "a*b*c", input: "a-c-b", want: false},
		{pattern: "a*bc*c", input: "abc", want: false},
	}
	for _, test := range tests {
		if got := Match(test.pattern, test.input); got != test.want {
			t.Errorf("Match(%q, %q) = %t, want %t", test.pattern, test.input, got, test.want)
		}
	}
}
