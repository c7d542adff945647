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

// newInjectedHarness starts an agent with the arguments of the control plane. It returns the agent's URL on loopback,
// which queue-proxy uses, and at podIP.
func newInjectedHarness(t *testing.T) (h *agenttest.Harness, loopbackURL, podURL string) {
	t.Helper()
	_, port := reservePort(t)
	launch := agenttest.InProcess(func(args []string, proxy, admin net.Listener, logs io.Writer) agenttest.Instance {
		proxy.Close() // The agent opens its own port.
		return newAgent(args, nil, admin, logs)
	})
	settingsFlag := newFakeSettingsServer(t).urlFlag(testService)
	h = agenttest.NewHarness(t, launch, agenttest.WithArgs("--listen=", "--port="+port, settingsFlag, rootFlag))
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

			if got := statuses(); got != "200 502" {
				t.Errorf("model on loopback only: got statuses %s, want 200 502", got)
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
