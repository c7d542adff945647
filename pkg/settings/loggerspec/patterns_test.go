/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec_test

import (
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

func TestLargePatternIsRefusedBeforeItIsCompiled(t *testing.T) {
	spec := loggerspec.Spec{FieldPath: "logger"}
	spec.Redact = &loggerspec.Redact{Patterns: []string{"LONG=" + strings.Repeat("[a-z]{1000}", 3000)}}

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	settings, problems := loggerspec.Resolve(spec, metadata.Object{}, loggerspec.DefaultPolicy())
	runtime.ReadMemStats(&after)

	assertProblems(t, problems, []string{"logger.redact.patterns"}, nil)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 32<<20 {
		t.Errorf("allocated %d MiB, want at most 32", allocated>>20)
	}
	// A logger that was stored before the limit existed is still resolved.
	if settings == nil || settings.Payload != agentconfig.PayloadNone || settings.Validate() != nil {
		t.Errorf("got the settings %+v, want valid ones without bodies", settings)
	}
}

// An invalid logger that is admitted meanwhile would keep its sidecars without bodies after the repair.
func TestLargePatternsOfOthersHideNoInvalidRule(t *testing.T) {
	policy := loggerspec.DefaultPolicy()
	long := "LONG=" + strings.Repeat("[a-z]{1000}", 101)
	policy.Restrictions.Redact = agentconfig.RedactSources{{Patterns: []string{long}}}
	for kind, wantBlocking := range map[string]bool{"email": false, "mail": true} {
		spec := loggerspec.Spec{FieldPath: "logger"}
		spec.Redact = &loggerspec.Redact{Values: []string{kind}}
		_, problems := loggerspec.Resolve(spec, metadata.Object{}, policy)
		if slices.ContainsFunc(problems, func(p loggerspec.Problem) bool { return p.Blocking }) != wantBlocking {
			t.Errorf("%s: got the problems %v, want a blocking one: %t", kind, problems, wantBlocking)
		}
	}
}
