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
	trace := regexp.MustCompile(`(?s).*gomaxprocs=(\d+) `)
	threads := func() (count int) {
		if match := trace.FindStringSubmatch(h.Logs.Tail(4 << 10)); match != nil {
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
	agenttest.EventuallyWithin(t, 2*time.Minute, "the threads rise", func() bool {
		for range 50 {
			h.Do(http.MethodPost, "/v1/chat/completions", header, bytes.NewReader(chat.Bytes()))
		}
		return threads() > 1
	})

	agenttest.EventuallyWithin(t, 2*time.Minute, "the threads fall", func() bool { return threads() == 1 })
}
