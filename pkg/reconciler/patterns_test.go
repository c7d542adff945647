/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package reconciler_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	. "github.com/sidenote-dev/sidenote/pkg/reconciler/internal/reconcilertest"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// withPattern returns a patch for a binding, with one pattern whose size is a multiple of 1,000.
func withPattern(name string, size int) string {
	return fmt.Sprintf("spec: {logger: {redact: {patterns: ['%s=%s']}}}", name, strings.Repeat("[a-z]{1000}", size/1000))
}

func TestPatternsOfAllBindingsShareOneLimit(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.patchBinding(bindingName, withPattern("TEAM", 60_000), "spec: {logger: {mode: all}}")
	c.put(NewClusterBinding("fields", withRedact))
	c.put(NewClusterBinding("privacy", withPattern("COMPANY", 40_000)))
	c.assertConvergeUpdatesNothing()
	c.assertEqual("payload at the limit", c.pollSettings("iris").Payload, agentconfig.PayloadAll)
	c.assertCondition("privacy", v1beta1.LoggerValid, "True")

	c.config.Logger.Redact.Patterns = []string{"ONE=1"}
	c.assertConvergeUpdatesNothing()
	settings := c.pollSettings("iris")
	c.assertEqual("payload above the limit", settings.Payload, agentconfig.PayloadNone)
	c.assertEqual("patterns", settings.Redact.Merged().Patterns, []string{"PATTERNS_TOO_LARGE=(?s).+"})
	c.assertSinkURL("iris", defaultBrokerURL)
	c.assertCondition(bindingName, v1beta1.LoggerValid, "False/PatternsTooLarge", "send no bodies")
	c.assertCondition("privacy", v1beta1.LoggerValid, "False/PatternsTooLarge", "iris", "100000")
	c.assertCondition("fields", v1beta1.LoggerValid, "True")
}

func TestExceptionStaysWithItsBinding(t *testing.T) {
	c := newClusterWithBoundServices(t, "iris")
	c.patchBinding(bindingName, "spec: {logger: {mode: all, redact: {values: [email], keep: [team@example.com]}}}")
	c.put(NewClusterBinding("privacy", "spec: {logger: {redact: {values: [email], keep: [help@example.com]}}}"))
	c.assertConvergeUpdatesNothing()

	c.assertEqual("rules", c.pollSettings("iris").Restrictions().Redact, agentconfig.RedactSources{
		{Values: []string{"email"}, Keep: []string{"team@example.com"}},
		{Values: []string{"email"}, Keep: []string{"help@example.com"}},
	})
}
