/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// admitResponses is a Broker whose EventPolicy has a filter on the type.
func admitResponses(attempt agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
	if attempt.Event.Kind() != "response" {
		w.WriteHeader(http.StatusForbidden)
	}
}

// forEachBuffer runs a test with 2 MiB of memory, without and with a spool of 4 MiB.
func forEachBuffer(t *testing.T, test func(t *testing.T, buffer agenttest.Option)) {
	const memoryFlag = "--buffer-bytes=2097152"
	t.Run("memory", func(t *testing.T) { test(t, agenttest.WithArgs(memoryFlag)) })
	t.Run("spool", func(t *testing.T) {
		test(t, agenttest.WithArgs(memoryFlag, "--spool-bytes=4194304", "--spool-dir="+t.TempDir()))
	})
}

func TestRefusedEventsLeaveAFullBufferFirst(t *testing.T) {
	forEachBuffer(t, func(t *testing.T, buffer agenttest.Option) {
		h := newHarness(t, buffer, agenttest.WithSinkResponder(admitResponses))
		for i := range 200 {
			h.Post(predictPath, jsonString(60_000))
			h.Sink.WaitForEvents(i + 1)
		}

		status := h.Status()
		if lost := status.Events.Lost; len(lost) != 1 || lost["rejected"] == 0 || len(status.Omitted) > 0 {
			t.Errorf("got losses %v and omissions %v, want only rejected events", lost, status.Omitted)
		}
	})
}

func TestRefusedEventsDoNotHoldAShutdown(t *testing.T) {
	launch := agenttest.InProcess(func(args []string, proxy, admin net.Listener, logs io.Writer) agenttest.Instance {
		config, configErrs := agentconfig.Parse(args)
		return agent.New(config, configErrs, agent.Environment{
			Logger:        newJSONLogger(logs, config.LogLevel),
			Listener:      proxy,
			AdminListener: admin,
			DrainTimeout:  time.Millisecond,
		})
	})
	forEachBuffer(t, func(t *testing.T, buffer agenttest.Option) {
		h := agenttest.NewHarness(t, launch, buffer, agenttest.WithSinkResponder(admitResponses))
		for i := range 20 {
			h.Post(predictPath, jsonString(60_000))
			h.Sink.WaitForEvents(i + 1)
		}
		// No acceptance follows these events, so their refusal never becomes final.
		h.Sink.SetResponder(agenttest.RespondWithStatuses(http.StatusForbidden))
		h.Post(predictPath, "{}")

		h.Terminate()
		agenttest.Eventually(t, "the agent has exited", h.Exited)
	})
}

// After an outage, the only admitted event lies behind more refused ones than the memory holds.
func TestRefusedEventsDoNotBlockTheSpool(t *testing.T) {
	t.Parallel()
	h := spoolExchanges(t, 40, http.StatusNotFound)
	h.Kill()
	h.Sink.SetResponder(func(attempt agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
		if strings.TrimLeft(attempt.Event.Attribute("agentsequence"), "0") != "1" {
			w.WriteHeader(http.StatusForbidden)
		}
	})
	h.Restart()
	// The new agent's first report also has the sequence number 1.
	h.Sink.WaitForKind("request")
}

func TestSpoolOutlastsTotalRefusal(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: waits for a policy to spread")
	}
	t.Parallel()
	h := spoolExchanges(t, 40, http.StatusForbidden)
	h.Sink.SetResponder(agenttest.Accept)
	h.Sink.WaitForEvents(80)
	if lost := h.WaitIdle().Events.Lost; len(lost) > 0 {
		t.Errorf("got losses %v, want none", lost)
	}
}

func TestFullSpoolGivesWayOnlyToOtherEvents(t *testing.T) {
	t.Parallel()
	h := newHarness(t, agenttest.WithArgs("--spool-bytes=8388608", "--spool-dir="+t.TempDir()),
		agenttest.WithSinkResponder(agenttest.RespondWithStatuses(http.StatusForbidden)))
	for i := range 150 {
		h.Post(predictPath, jsonString(60_000))
		agenttest.Eventually(t, "both events are refused", func() bool { return h.Sink.AttemptCount() >= 2*(i+1) })
	}
	agenttest.Eventually(t, "the spool is full", func() bool { return h.Status().Events.SpoolBytes > 8<<20-200_000 })
	if lost := h.Status().Events.Lost; len(lost) > 0 {
		t.Errorf("got losses %v, although the memory has room", lost)
	}

	h.Kill()
	h.Sink.SetResponder(agenttest.RespondWithStatuses(http.StatusUnauthorized))
	h.Restart()
	agenttest.Eventually(t, "the spool is open", func() bool { return h.Status().Events.Recovered > 0 })
	// The previous agent may have dropped a segment for its final report, so send more than a segment holds.
	for range 12 {
		h.Post(predictPath, jsonString(200_000))
	}
	agenttest.Eventually(t, "refused events have made room", func() bool { return h.Status().Events.Lost["rejected"] > 0 })
}

// spoolExchanges fills a spool with more events than the memory holds, while the sink answers with status.
func spoolExchanges(t *testing.T, count uint64, status int) *agenttest.Harness {
	t.Helper()
	h := newHarness(t, agenttest.WithArgs("--buffer-bytes=2097152", "--spool-dir="+t.TempDir()),
		agenttest.WithSinkResponder(agenttest.RespondWithStatuses(status)))
	for range count {
		h.Post(predictPath, jsonString(60_000))
		agenttest.Eventually(t, "the spool has caught up", func() bool { return h.Status().MemoryUsed <= 1<<20 })
	}
	agenttest.Eventually(t, "all events are spooled", func() bool {
		// On a slow machine, the events include a periodic report.
		events := h.Status().Events
		return events.Spooled >= 2*count && events.Spooled == events.Numbered
	})
	return h
}
