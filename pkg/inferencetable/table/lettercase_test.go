/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import "testing"

func TestWhichValuesIgnoreCase(t *testing.T) {
	for condition, want := range map[string]bool{
		"email=Ann@Example.com":              true,
		"email!=ann+news@mail.example.co.uk": true,
		"metadata.model=Jörg@Bücher.example": true,
		"email=Ann@пример.РФ":                true,
		"email=Ann@example.XN--P1AI":         true,
		"user_id=Ann@host":                   true,
		"userid=Ann@host":                    true,
		"email=Ann@host":                     false,
		"email=Ann <Ann@example.com>":        false,
		"prompt=Greeting@v1.2":               false,
		"image=Llama@sha256:AB.cd":           false,
		"handle=@Ann.example":                false,
		"owner=Ann@Example.com":              false,
		"metadata.owner=Ann@Example.com":     false,
		"session_id=Ann@Example.com":         false,
		"sessionid=Ann@Example.com":          false,
		"threadid=Ann@Example.com":           false,
		"request_id=Ann@Example.com":         false,
		"score.reviewer=Ann@Example.com":     false,
		"input:Ann@Example.com":              false,
	} {
		c, err := ParseComparison(condition)
		if got := c.IgnoresCase("owner"); got != want || err != nil {
			t.Errorf("%s: got %t and %v, want %t", condition, got, err, want)
		}
	}
}
