/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

func restrictorFor(t *testing.T, settingsYAML string) *restrictor {
	t.Helper()
	settings, err := agentconfig.ParseSettings([]byte(settingsYAML))
	if err != nil {
		t.Fatal(err)
	}
	return NewBuilder(settings, Pod{}).restrictor
}

// With another digest, the events in an earlier release's spool would be redacted twice.
func TestDigestOfRulesIsTheStoredOne(t *testing.T) {
	type storedRules struct{ Fields, Values, Patterns []string }
	got := restrictorFor(t, "redact: {fields: [salary], values: [email]}").origin.Redaction
	if want := digest(storedRules{Fields: []string{"salary"}, Values: []string{"email"}}); got != want {
		t.Errorf("got the digest %d, want %d", got, want)
	}
}

func TestOnlyANarrowerExceptionRedactsAgain(t *testing.T) {
	const (
		strict = "redact: {values: [email]}"
		keepA  = "redact: {values: [email], keep: [a@example.com]}"
		keepB  = "redact: {values: [email], keep: [b@example.com]}"
		served = "{redact: {values: [email]}, redactSources: [{values: [email], keep: [a@example.com]}]}"
	)
	for _, test := range []struct {
		built, current string
		isRedacted     bool
	}{
		{strict, keepA, true},
		{strict, served, true},
		{keepA, served, true},
		{keepA, strict, false},
		{served, strict, false},
		{served, keepB, false},
	} {
		built, current := restrictorFor(t, test.built).origin, restrictorFor(t, test.current)
		if got := current.isRedacted(built); got != test.isRedacted {
			t.Errorf("built with %s, sent with %s: got isRedacted %t", test.built, test.current, got)
		}
		if !test.isRedacted && built.Restrictions == current.origin.Restrictions {
			t.Errorf("built with %s, sent with %s: the event would be sent unchecked", test.built, test.current)
		}
	}
}
