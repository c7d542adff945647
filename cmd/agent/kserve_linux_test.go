/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// TestMain lets the test binary run as the agent.
func TestMain(m *testing.M) {
	if os.Getenv("RUN_AS_AGENT") != "" {
		main()
		return
	}
	m.Run()
}

// writeScript returns the path of a shell script that stands in for KServe's agent.
func writeScript(t *testing.T, script string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "agent")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+script), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestKServeAgentTakesOver(t *testing.T) {
	cmd := exec.Command(os.Args[0], "--log-url", "s3://logs", "--endpoint", "", "--component-port", "8080")
	cmd.Env = append(os.Environ(), "RUN_AS_AGENT=true", "KSERVE_AGENT="+writeScript(t, `printf '%s|' $$ "$@"`))
	output, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprint(cmd.Process.Pid, "|--log-url|s3://logs|--endpoint||--component-port|8080|")
	if string(output) != want {
		t.Errorf("got the process and arguments %q, want %q", output, want)
	}
}

func TestNextHop(t *testing.T) {
	for _, ending := range []string{"model", "next hop"} {
		t.Run("the "+ending+" ends", func(t *testing.T) {
			// The script runs until the file with its arguments is removed. A server of the test plays its port.
			kserveAgent = writeScript(t, `echo "$@" >"$0.args"; while [ -e "$0.args" ]; do sleep 0.1; done`)
			model := agenttest.Serve(t, agenttest.Predictor())
			nextHop := agenttest.Serve(t, http.NotFoundHandler())
			sink := agenttest.NewSink(t)
			config, nextHopArguments, problems := loggerspec.ParseArgumentsWithNextHop([]string{
				"--enable-puller", "--model-dir", "/models", "--enable-batcher", "--max-latency", "50",
				"--log-url", sink.URL + "#sidenote", "--component-port", model.Port(),
			})
			if len(problems) > 0 {
				t.Fatal(problems)
			}
			config.NextHop.Host = nextHop.Address
			config.AdminPort = 0
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			sidecar := agent.New(config, nil, agent.Environment{Logger: zap.NewNop(), Listener: listener})
			result := make(chan error, 1)
			go func() { result <- runWithNextHop(t.Context(), sidecar, nextHopArguments) }()

			want := "--port=9084 --component-port=" + model.Port() +
				" --enable-batcher=true --max-latency=50 --enable-puller=true --model-dir=/models\n"
			agenttest.Eventually(t, "the next hop runs with "+want, func() bool {
				got, _ := os.ReadFile(kserveAgent + ".args")
				return string(got) == want && sidecar.CheckReady() == nil
			})
			post := func() {
				if response, err := http.Post("http://"+listener.Addr().String(), "", strings.NewReader("{}")); err == nil {
					response.Body.Close()
				}
			}
			post()
			sink.WaitForKind("failure") // Only the next hop answers 404.

			map[string]*agenttest.Server{"model": model, "next hop": nextHop}[ending].Close()
			if sidecar.CheckReady() == nil {
				t.Error("the sidecar is still ready")
			}
			if ending == "model" {
				sidecar.Drain()
			} else if err := os.Remove(kserveAgent + ".args"); err != nil {
				t.Fatal(err)
			}
			agenttest.Eventually(t, "both agents have ended", func() bool {
				post()
				return len(result) > 0
			})
			if err := <-result; (err != nil) != (ending == "next hop") {
				t.Errorf("got the error %v", err)
			}
			sink.WaitForKind("report")
		})
	}
}
