/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture_test

import (
	"net/http"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/test/agenttest"
)

// TestAProxyOfSomebodyElse needs nothing of the agent but this.
func TestAProxyOfSomebodyElse(t *testing.T) {
	sink := agenttest.NewSink(t)
	config := agentconfig.Default()
	config.Settings.Sink.URL = sink.URL
	c := capture.New(config, nil, capture.Environment{Logger: zaptest.NewLogger(t)})
	go c.Run(t.Context())

	model, err := url.Parse(agenttest.Serve(t, agenttest.Predictor()).URL)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(model)
	proxy.Transport = c.Transport(http.DefaultTransport)
	response, err := http.Post(agenttest.Serve(t, proxy).URL+"/v1/models/m:predict", "application/json", strings.NewReader(`{"instances":[1]}`))
	if err != nil {
		t.Fatal(err)
	}
	body := agenttest.ReadAll(t, response)
	c.Drain()
	request, answer, report := sink.WaitForKind("request"), sink.WaitForKind("response"), sink.WaitForKind("report")
	if string(request.Data()) != `{"instances":[1]}` || string(answer.Data()) != body || !strings.Contains(string(report.Data()), `"final":true`) {
		t.Errorf("the client got %s, and the subscriber %v", body, sink.Events())
	}
}

// TestReportsHaveNoMemoryOfTheirOwn: while a sink is down for long, they would pile up.
func TestReportsHaveNoMemoryOfTheirOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := agentconfig.Default()
		config.Settings.Sink.URL, config.BufferBytes = "http://127.0.0.1:1", 10<<10
		c := capture.New(config, nil, capture.Environment{Logger: zap.NewNop()})
		go c.Run(t.Context())
		time.Sleep(10*time.Minute + time.Second)
		if state := c.Status(); state.Events.Pending != 5 || state.Events.Lost["memory"] != 5 {
			t.Errorf("after ten reports: %+v", state)
		}
		c.Drain()
		time.Sleep(time.Minute) // The HTTP client's goroutines end some time after the connections.
	})
}

// TestAFileThatHangs, as on a mount whose server is gone, doesn't hold up the end.
func TestAFileThatHangs(t *testing.T) {
	path := filepath.Join(t.TempDir(), "settings")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	config := agentconfig.Default()
	config.SettingsURL = "file://" + path
	c := capture.New(config, nil, capture.Environment{Logger: zaptest.NewLogger(t)})
	go c.Run(t.Context())
	c.Drain()
}
