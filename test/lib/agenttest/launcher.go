/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agenttest

import (
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"regexp"
	"testing"
)

// The launchers detect startup and draining from these messages in the agent's log.
var startupLogPattern = regexp.MustCompile(`"agent started",.*"address":"([^"]*)","admin":"[^"]*:([0-9]+)"`)

const agentDrainLogMessage = "draining requests"

// Launcher starts an agent with the given command-line arguments. The agent is killed when the test finishes.
type Launcher func(t testing.TB, args []string) *Agent

// Instance is an agent that runs inside the test process.
type Instance interface {
	// Run blocks until ctx is canceled or a graceful shutdown completes.
	Run(ctx context.Context) error
	// Drain starts a graceful shutdown, as SIGTERM does.
	Drain()
}

// InProcess returns a Launcher that runs agents inside the test process. newInstance receives open listeners for the
// proxy port and the admin port, and the writer to log to.
func InProcess(newInstance func(args []string, proxy, admin net.Listener, logs io.Writer) Instance) Launcher {
	return func(t testing.TB, args []string) *Agent {
		t.Helper()
		proxyListener := listen(t, anyLoopbackPort)
		adminListener := listen(t, anyLoopbackPort)

		agent := newAgent(t)
		agent.URL = "http://" + proxyListener.Addr().String()
		agent.AdminURL = "http://" + adminListener.Addr().String()

		instance := newInstance(args, proxyListener, adminListener, agent.Logs)
		ctx, cancel := context.WithCancel(context.Background())
		agent.sendSignal = func(os.Signal) { instance.Drain() }
		agent.kill = cancel

		go func() {
			defer close(agent.done)
			if err := instance.Run(ctx); err != nil {
				t.Error("agent failed:", err)
			}
		}()
		t.Cleanup(agent.Kill)
		return agent
	}
}

// Process returns a Launcher that runs each agent as a child process and waits until it is listening.
// The arguments passed to newCommand start with --port=0 and --admin-port=0, so the agent picks free ports.
func Process(newCommand func(args []string) *exec.Cmd) Launcher {
	return func(t testing.TB, args []string) *Agent {
		t.Helper()
		args = append([]string{"--port=0", "--admin-port=0"}, args...)
		agent := startProcess(t, newCommand(args))

		var match []string
		Eventually(t, "the agent is listening", func() bool {
			match = startupLogPattern.FindStringSubmatch(agent.Logs.String())
			return match != nil || agent.Exited()
		})
		if match == nil {
			t.Fatalf("agent exited during startup: %s", agent.Logs)
		}

		agent.URL = "http://" + match[1]
		agent.AdminURL = "http://127.0.0.1:" + match[2]
		return agent
	}
}

func newAgent(t testing.TB) *Agent {
	return &Agent{
		Logs:            new(SyncBuffer),
		t:               t,
		drainLogMessage: agentDrainLogMessage,
		done:            make(chan struct{}),
	}
}

// startProcess starts cmd and kills it when the test finishes. If the test failed, it prints the tail of the log.
func startProcess(t testing.TB, cmd *exec.Cmd) *Agent {
	t.Helper()
	agent := newAgent(t)
	cmd.Stdout = agent.Logs
	cmd.Stderr = agent.Logs
	if err := cmd.Start(); err != nil {
		t.Fatal("failed to start the agent:", err)
	}

	agent.PID = cmd.Process.Pid
	agent.sendSignal = func(sig os.Signal) {
		if err := cmd.Process.Signal(sig); err != nil {
			t.Error("failed to signal the agent:", err)
		}
	}
	agent.kill = func() { _ = cmd.Process.Kill() }

	go func() {
		defer close(agent.done)
		_ = cmd.Wait()
		agent.exitCode = cmd.ProcessState.ExitCode()
	}()
	t.Cleanup(func() {
		agent.Kill()
		if t.Failed() {
			t.Logf("tail of the agent's log:\n%s", agent.Logs.Tail(4<<10))
		}
	})
	return agent
}
