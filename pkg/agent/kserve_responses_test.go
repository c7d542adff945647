/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

func TestKServeLogAllResponses(t *testing.T) {
	const prefix = "org.kubeflow.serving.inference."
	const request, response = prefix + "request application/json {}", prefix + "response statuscode=400 text/plain no"
	for flag, want := range map[string][]string{
		"--log-all-responses":       {request, response},
		"--log-all-responses=true":  {request, response},
		"--log-all-responses=false": {request},
	} {
		launcher := agenttest.InProcess(func(args []string, proxy, admin net.Listener, logs io.Writer) agenttest.Instance {
			own, _ := loggerspec.ParseArguments(args)
			config, configErrs := loggerspec.ParseArguments([]string{
				"--component-port", own.Target.Port(), "--log-url", own.Settings.Sink.URL + "#sidenote={profile: kserve}", flag,
			})
			if len(configErrs) > 0 {
				t.Errorf("%s: %v", flag, configErrs)
			}
			env := agent.Environment{Logger: newJSONLogger(logs, config.LogLevel), Listener: proxy, AdminListener: admin}
			return agent.New(config, configErrs, env)
		})
		h := agenttest.NewHarness(t, launcher, agenttest.WithModel(respondWith(http.StatusBadRequest, "text/plain", "no")))

		h.Post(predictPath, "{}")

		h.WaitIdle()
		checkEvents(t, h.Sink.WaitForEvents(len(want)), want...)

		// An error may quote the credential of a masked request, and this profile has no event without a body.
		h.Post(predictPath, `{"password":"correct horse"}`)
		h.WaitIdle()
		if got := len(h.Sink.Events()); got != len(want)+1 {
			t.Errorf("%s: got %d more events, want only the masked request", flag, got-len(want))
		}
	}
}
