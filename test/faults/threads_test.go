//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// TestThreadsFollowLoad is not parallel, because the agent adds threads only if the machine has CPU time for it.
func TestThreadsFollowLoad(t *testing.T) {
	if runtime.NumCPU() < 2 {
		t.Skip("more threads need more cores")
	}
	launch := agenttest.Process(func(args []string) *exec.Cmd {
		cmd := exec.Command(agentBinary, args...)
		cmd.Env = []string{"SIDENOTE_CPU_REQUEST=1", "GODEBUG=schedtrace=100"}
		return cmd
	})
	h := agenttest.NewHarness(t, launch, agenttest.WithSettings("payload: None"))
	trace := regexp.MustCompile(`gomaxprocs=(\d+) `)
	threads := func() (count int) {
		for _, match := range trace.FindAllStringSubmatch(h.Logs.Tail(4<<10), -1) {
			_, _ = fmt.Sscan(match[1], &count)
		}
		return count
	}
	agenttest.Eventually(t, "an idle agent has one thread", func() bool { return threads() == 1 })

	// A compressed chat costs the agent far more than it costs the client and the model.
	var chat bytes.Buffer
	writer := gzip.NewWriter(&chat)
	fmt.Fprintf(writer, `{"messages":[%s{}],"model":"m"}`, strings.Repeat(`{"role":"user","content":"Hi"},`, 20_000))
	writer.Close()
	header := http.Header{"Content-Encoding": {"gzip"}, "Content-Type": {"application/json"}}
	// An agent that gets enoughCores for a whole turn must have measured that it is short of threads.
	const turns, turn, enoughCores = 15, 2 * time.Second, 0.8
	var mostCores float64
	hasRisen := false
	for i := 0; i < turns && !hasRisen; i++ {
		start, before := time.Now(), processCPUTime(t, h.PID)
		for time.Since(start) < turn && !hasRisen {
			h.Do(http.MethodPost, "/v1/chat/completions", header, bytes.NewReader(chat.Bytes()))
			hasRisen = threads() > 1
		}
		mostCores = max(mostCores, float64(processCPUTime(t, h.PID)-before)/float64(time.Since(start)))
	}
	if !hasRisen && mostCores < enoughCores {
		t.Skipf("the machine is busy, and gave the agent at most %.2f cores", mostCores)
	}
	if !hasRisen {
		t.Fatalf("got one thread for %.2f cores, want more", mostCores)
	}

	agenttest.EventuallyWithin(t, 2*time.Minute, "the threads fall", func() bool { return threads() == 1 })
}

// processCPUTime returns the sum of utime and stime. See proc_pid_stat(5).
func processCPUTime(t *testing.T, pid int) time.Duration {
	t.Helper()
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		t.Fatal(err)
	}
	var userTicks, systemTicks int64
	if _, err := fmt.Sscan(strings.Join(strings.Fields(string(stat))[13:], " "), &userTicks, &systemTicks); err != nil {
		t.Fatal(err)
	}
	return time.Duration(userTicks+systemTicks) * 10 * time.Millisecond
}
