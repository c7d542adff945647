/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

func TestNetworkProbeRunsTheModelsProbe(t *testing.T) {
	model := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isPrivate := r.Host == "model.example" && r.Header.Get("X-Key") == "k" && r.URL.RawQuery == "deep=1"
		switch {
		case r.URL.Path == "/ready" && strings.HasPrefix(r.UserAgent(), "kube-probe/"), isPrivate:
		case r.URL.Path == "/moved":
			http.Redirect(w, r, "/loading", http.StatusFound)
		case r.URL.Path == "/hang":
			<-r.Context().Done()
		default:
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	port := func(server *httptest.Server) string {
		t.Cleanup(server.Close)
		address, _ := url.Parse(server.URL)
		return address.Port()
	}
	http2Only := httptest.NewUnstartedServer(model)
	http2Only.Config.Protocols = new(http.Protocols)
	http2Only.Config.Protocols.SetUnencryptedHTTP2(true)
	http2Only.Start()
	ports := strings.NewReplacer(
		"PLAIN", port(httptest.NewServer(model)), "TLS", port(httptest.NewTLSServer(model)), "H2C", port(http2Only))

	const ready, loading = `{"httpGet":{"path":"/ready","port":PLAIN}}`, `{"httpGet":{"path":"/loading","port":PLAIN}}`
	for probe, wantReady := range map[string]bool{
		"":                                true,
		"no JSON":                         true,
		ready:                             true,
		loading:                           false,
		"[" + ready + "," + ready + "]":   true,
		"[" + ready + "," + loading + "]": false,

		`{"httpGet":{"path":"ready","port":TLS,"scheme":"HTTPS","host":"127.0.0.1"}}`: true,
		`{"httpGet":{"path":"/ready","port":H2C,"scheme":"HTTP"}}`:                    true,
		`{"httpGet":{"path":"/loading?key=secret","port":H2C}}`:                       false,
		`{"httpGet":{"path":"/moved","port":PLAIN}}`:                                  false,
		`{"httpGet":{"path":"/hang?key=secret","port":PLAIN},"timeoutSeconds":1}`:     false,
		`{"httpGet":{"path":"/loading","port":"http1"}}`:                              true,
		`{"tcpSocket":{"port":PLAIN}}`:                                                true,
		`{"tcpSocket":{"port":0}}`:                                                    false,
		`{"grpc":{"port":PLAIN}}`:                                                     true,
		`{"httpGet":{"path":"/?deep=1","port":PLAIN,"httpHeaders":` +
			`[{"name":"host","value":"model.example"},{"name":"X-Key","value":"k"}]}}`: true,
	} {
		t.Run(probe, func(t *testing.T) {
			launcher := agenttest.InProcess(func(args []string, proxy, admin net.Listener, logs io.Writer) agenttest.Instance {
				config, configErrs := loggerspec.ParseArguments(args)
				return agent.New(config, configErrs, agent.Environment{
					Logger:         newJSONLogger(logs, config.LogLevel),
					ReadinessProbe: ports.Replace(probe),
					Listener:       proxy,
					AdminListener:  admin,
				})
			})
			h := agenttest.NewHarness(t, launcher)

			response, body := h.Do(http.MethodGet, "/", http.Header{"K-Network-Probe": {"queue"}}, nil)
			if (response.StatusCode == http.StatusOK) != wantReady || strings.Contains(body, "secret") {
				t.Errorf("got %d %q, want ready: %t", response.StatusCode, body, wantReady)
			}
		})
	}
}
