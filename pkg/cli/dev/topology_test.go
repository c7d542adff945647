/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import "testing"

func TestTargetCanBeAnOpenAIBaseURL(t *testing.T) {
	for target, want := range map[string]string{
		"http://h:1/v1":     "http://h:1",
		"http://h:1/v1/":    "http://h:1",
		"h/v1":              "http://h",
		"http://h:1/v1?a=b": "",
		"http://h:1/api/v1": "",
	} {
		got, err := normalizeTargetURL(target)
		if got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v, want %q", target, got, err, want)
		}
	}
}
