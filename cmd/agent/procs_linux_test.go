/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

var tracedProcs = regexp.MustCompile(`gomaxprocs=(\d+) `)

func TestLowestGOMAXPROCS(t *testing.T) {
	const rules, noRules = "redact: {values: [email]}", "mode: all"
	for _, test := range []struct {
		environment, settings string
		want                  int
		wantLog               string
	}{
		{environment: "GOMAXPROCS=1", settings: rules, want: 3},
		{environment: "GOMAXPROCS=4", settings: rules, want: 4},
		{environment: "GOMAXPROCS=1 SIDENOTE_CPU_REQUEST=2", settings: noRules, want: 1},
		{environment: "", settings: noRules, want: 1},
		{environment: "SIDENOTE_CPU_REQUEST=1", settings: rules, want: 3},
		{environment: "SIDENOTE_CPU_REQUEST=2", settings: noRules, want: min(2, runtime.NumCPU())},
		{environment: "SIDENOTE_CPU_REQUEST=500m", settings: noRules, want: 1, wantLog: "set SIDENOTE_CPU_REQUEST to"},
	} {
		t.Run(test.environment+" "+test.settings, func(t *testing.T) {
			t.Parallel()
			launch := agenttest.Process(func(args []string) *exec.Cmd {
				cmd := exec.Command(os.Args[0], args...)
				cmd.Env = append(strings.Fields(test.environment), "RUN_AS_AGENT=true", "GODEBUG=schedtrace=100")
				return cmd
			})
			h := agenttest.NewHarness(t, launch, agenttest.WithSettings(test.settings))
			// These lines span at least two measurements of the load.
			const lines = 12
			agenttest.Eventually(t, "the scheduler keeps "+strconv.Itoa(test.want)+" threads", func() bool {
				_, later, _ := strings.Cut(h.Logs.String(), "settings applied")
				matches := tracedProcs.FindAllStringSubmatch(later, -1)
				isOther := func(match []string) bool { return match[1] != strconv.Itoa(test.want) }
				return len(matches) >= lines && !slices.ContainsFunc(matches[len(matches)-lines:], isOther)
			})
			if !strings.Contains(h.Logs.String(), test.wantLog) {
				t.Errorf("got the log %s, want %q in it", h.Logs.String(), test.wantLog)
			}
		})
	}
}
