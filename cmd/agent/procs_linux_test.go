/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

func TestRulesRaiseGOMAXPROCS(t *testing.T) {
	for _, test := range []struct{ environment, settings, want string }{
		{"1", "redact: {values: [email]}", "3"},
		{"1", "mode: all", "1"},
		{"4", "redact: {values: [email]}", "4"},
	} {
		t.Run(test.environment+" "+test.settings, func(t *testing.T) {
			launch := agenttest.Process(func(args []string) *exec.Cmd {
				cmd := exec.Command(os.Args[0], args...)
				cmd.Env = append(os.Environ(), "RUN_AS_AGENT=true", "GOMAXPROCS="+test.environment, "GODEBUG=schedtrace=20")
				return cmd
			})
			h := agenttest.NewHarness(t, launch, agenttest.WithSettings(test.settings))
			agenttest.Eventually(t, "the scheduler has "+test.want+" threads", func() bool {
				_, later, _ := strings.Cut(h.Logs.String(), "settings applied")
				return strings.Contains(later, "gomaxprocs="+test.want+" ")
			})
		})
	}
}
