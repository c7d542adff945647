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
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// testService is the Knative Service, as "<namespace>/<name>", in which the agents of these tests run.
const testService = "models/" + agenttest.Source

// TestMain fails if an agent leaks goroutines.
func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m,
		// These goroutines exit some time after their connections close.
		goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*HostClient).connsCleaner"),
		goleak.IgnoreAnyFunction("net/http.(*conn).closeWriteAndWait"),
	)
}

// newHarness starts a model server, a sink and an in-process agent.
func newHarness(t *testing.T, options ...agenttest.Option) *agenttest.Harness {
	t.Helper()
	return agenttest.NewHarness(t, agenttest.InProcess(newAgent), options...)
}

func newAgent(args []string, proxyListener, adminListener net.Listener, logs io.Writer) agenttest.Instance {
	return newPollingAgent(10*time.Millisecond, args, proxyListener, adminListener, logs)
}

func newPollingAgent(
	pollInterval time.Duration, args []string, proxyListener, adminListener net.Listener, logs io.Writer,
) agenttest.Instance {
	config, configErrs := loggerspec.ParseArguments(args)
	return agent.New(config, configErrs, agent.Environment{
		Logger:        newJSONLogger(logs, config.LogLevel),
		Pod:           event.Pod{Revision: agenttest.Revision, Service: testService},
		PollInterval:  pollInterval,
		Listener:      proxyListener,
		AdminListener: adminListener,
	})
}

func newJSONLogger(w io.Writer, level zapcore.Level) *zap.Logger {
	encoder := zapcore.NewJSONEncoder(zap.NewProductionEncoderConfig())
	return zap.New(zapcore.NewCore(encoder, zapcore.AddSync(w), level))
}
