/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"io"
	"net"
	"testing"
	"time"

	"go.uber.org/goleak"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// TestMain finds goroutines that outlive the agents.
func TestMain(m *testing.M) {
	// These end some time after the connections.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*HostClient).connsCleaner"),
		goleak.IgnoreAnyFunction("net/http.(*conn).closeWriteAndWait"))
}

// place is the Knative Service of a rig's agent.
const place = "models/" + agenttest.Source

// newRig starts an agent in the test's process, between a model and a sink.
func newRig(t *testing.T, options ...agenttest.Option) *agenttest.Harness {
	t.Helper()
	return agenttest.NewHarness(t, agenttest.InProcess(launch), options...)
}

func launch(line []string, model, admin net.Listener, logs io.Writer) agenttest.Instance {
	config, problems := loggerspec.ParseArguments(line)
	core := zapcore.NewCore(zapcore.NewJSONEncoder(zap.NewProductionEncoderConfig()), zapcore.AddSync(logs), config.LogLevel)
	return agent.New(config, problems, agent.Environment{
		Logger: zap.New(core), Revision: agenttest.Revision, Listener: model, AdminListener: admin,
		Service: place, PollInterval: 10 * time.Millisecond,
	})
}
