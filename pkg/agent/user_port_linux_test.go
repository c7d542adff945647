/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// podIP stands for the pod's IP address. Linux routes all of 127.0.0.0/8 to the loopback interface.
const podIP = "127.0.0.2"

var launchOnOwnPort = agenttest.InProcess(
	func(args []string, proxy, admin net.Listener, logs io.Writer) agenttest.Instance {
		proxy.Close()
		return newAgent(args, nil, admin, logs)
	})

// newInjectedHarness starts an agent with the arguments of the control plane. It returns the agent's URL on loopback,
// which queue-proxy uses, and at podIP.
func newInjectedHarness(t *testing.T) (h *agenttest.Harness, loopbackURL, podURL string) {
	t.Helper()
	_, port := reservePort(t)
	h = agenttest.NewHarness(t, launchOnOwnPort, agenttest.WithArgs("--injected", "--listen=", "--port="+port))
	agenttest.Eventually(t, "the agent is ready", func() bool { return h.Status().Ready })
	return h, "http://127.0.0.1:" + port, "http://" + podIP + ":" + port
}

func TestUserPortReachesModelAtAddressOfClient(t *testing.T) {
	for protocol, newClient := range agenttest.Clients {
		t.Run(protocol, func(t *testing.T) {
			h, loopbackURL, podURL := newInjectedHarness(t)
			// The request on loopback leaves an idle connection, which the other request must not use.
			statuses := func() string {
				loopback := postForStatus(newClient(t), loopbackURL+predictPath, strings.NewReader("{}"))
				return fmt.Sprint(loopback, postForStatus(newClient(t), podURL+predictPath, strings.NewReader("{}")))
			}

			want := map[string]string{"HTTP/1.1": "200 502", "HTTP/2": "200 0"}[protocol]
			if got := statuses(); got != want {
				t.Errorf("model on loopback only: got statuses %s, want %s", got, want)
			}
			_, modelPort, _ := net.SplitHostPort(strings.TrimPrefix(h.Model.URL, "http://"))
			agenttest.ServeAt(t, podIP+":"+modelPort, respondWith(http.StatusAccepted, "", "{}"))
			if got := statuses(); got != "200 202" {
				t.Errorf("model on both addresses: got statuses %s, want 200 202", got)
			}
		})
	}
}

// Prometheus keeps scraping a terminating pod. Each scrape would restart the long quiet period of KServe's agent.
func TestScrapesDoNotDelayShutdownOfInjectedSidecar(t *testing.T) {
	h, loopbackURL, _ := newInjectedHarness(t)
	scrapes := time.NewTicker(time.Second)
	defer scrapes.Stop()

	h.Terminate()

	agenttest.Eventually(t, "the agent has exited", func() bool {
		select {
		case <-scrapes.C:
			<-getInBackground(t, loopbackURL+"/metrics")
		default:
		}
		return h.Exited()
	})
}

func TestHandWrittenSidecarFindsModel(t *testing.T) {
	tests := map[string]struct {
		modelHosts []string
		// args contain PORT for the model's port.
		args string
		want string
	}{
		"all addresses":      {[]string{"127.0.0.1", podIP}, "--listen=", podIP},
		"only loopback":      {[]string{"127.0.0.1"}, "--listen=", "127.0.0.1"},
		"only IPv6":          {[]string{"::1"}, "--listen=", "::1"},
		"with a controller":  {[]string{"127.0.0.1"}, "--listen= --settings-url=http://127.0.0.1:1/a/b", "127.0.0.1"},
		"the model's port":   {[]string{"127.0.0.1"}, "--listen=" + podIP + " --port=PORT", "127.0.0.1"},
		"KServe's arguments": {[]string{"127.0.0.1", podIP}, "--component-port=PORT", "127.0.0.1"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			_, modelPort := reservePort(t)
			for _, host := range test.modelHosts {
				probe, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
				if err != nil {
					t.Skip("this host lacks the address:", err)
				}
				probe.Close()
				agenttest.ServeAt(t, net.JoinHostPort(host, modelPort), respondWith(http.StatusOK, "", host))
			}
			_, port := reservePort(t)
			if strings.Contains(test.args, "--port=PORT") {
				port = modelPort
			}
			args := "--target=http://127.0.0.1:PORT --port=" + port + " " + test.args
			sidecar := launchOnOwnPort(t, strings.Fields(strings.ReplaceAll(args, "PORT", modelPort)))
			agenttest.Eventually(t, "the agent is ready", func() bool { return sidecar.Status().Ready })

			for protocol, newClient := range agenttest.Clients {
				if got := mustPost(t, newClient(t), "http://"+podIP+":"+port); got != test.want {
					t.Errorf("%s: reached the model at %s, want %s", protocol, got, test.want)
				}
			}
		})
	}
}
