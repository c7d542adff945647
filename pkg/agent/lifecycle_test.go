/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
	"github.com/sidenote-dev/sidenote/test/lib/freeport"
)

// getInBackground sends a GET request in a goroutine. The channel receives the status code, or 0 if the request fails.
func getInBackground(t *testing.T, url string) <-chan int {
	statusCode := make(chan int, 1)
	client := agenttest.HTTP1Client(t)
	go func() {
		response, err := client.Get(url)
		if err != nil {
			statusCode <- 0
			return
		}
		defer response.Body.Close()
		statusCode <- response.StatusCode
	}()
	return statusCode
}

// A draining agent finishes in-flight requests, still serves new ones, and delivers every event. The final report
// has the last sequence number.
func TestDrainServesRequestsAndDeliversEvents(t *testing.T) {
	unblockModel := make(chan struct{})
	h := newHarness(t, agenttest.WithModel(agenttest.BlockingModel("/slow", unblockModel)))
	slowStatus := getInBackground(t, h.URL+"/slow")
	agenttest.Eventually(t, "the slow request is in flight", func() bool { return h.Status().OpenRequests == 1 })

	unblockSink := make(chan struct{})
	h.Sink.SetResponder(func(_ agenttest.Attempt, w http.ResponseWriter, _ *http.Request) {
		<-unblockSink
		w.WriteHeader(http.StatusAccepted)
	})

	h.Terminate()
	if status, _ := h.Post("/", "{}"); status != http.StatusOK {
		t.Errorf("new request while draining: got status %d, want 200", status)
	}
	close(unblockModel)
	if status := <-slowStatus; status != http.StatusOK {
		t.Errorf("slow request: got status %d, want 200", status)
	}
	agenttest.Eventually(t, "the proxy port is closed", func() bool { return !h.IsListening() })
	close(unblockSink)
	h.Wait()

	if kinds := eventKinds(h.Sink); len(kinds) != 5 || kinds[4] != "report" {
		t.Errorf("got events %q, want four events followed by a report", kinds)
	}
	report := string(h.Sink.WaitForKind("report").Data())
	for _, want := range []string{`"numbered":4`, `"final":true`} {
		if !strings.Contains(report, want) {
			t.Errorf("got report %s, want it to contain %s", report, want)
		}
	}
}

// An unresponsive sink cannot delay a forced shutdown, and the undelivered events are counted.
func TestForcedShutdownCountsLostEvents(t *testing.T) {
	h := newHarness(t)
	h.Sink.SetResponder(agenttest.Hang)
	h.Post("/", "{}")
	agenttest.Eventually(t, "both events are pending", func() bool { return h.Status().Events.Pending == 2 })

	h.Kill()

	const want = `"lost":{"shutdown":3}` // The request, the response and the final report.
	if got := h.Logs.Tail(600); !strings.Contains(got, want) {
		t.Errorf("got log tail %s, want it to contain %s", got, want)
	}
}

func TestRequestThatTheAgentAbortsIsNotCancelled(t *testing.T) {
	var instance *agent.Agent
	launch := agenttest.InProcess(func(args []string, proxy, admin net.Listener, logs io.Writer) agenttest.Instance {
		instance = newAgent(args, proxy, admin, logs).(*agent.Agent)
		return instance
	})
	hang := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
	h := agenttest.NewHarness(t, launch, agenttest.WithModel(http.HandlerFunc(hang)))
	status := getInBackground(t, h.URL+"/slow")
	h.Sink.WaitForKind("request")

	instance.StopServing()

	<-status
	checkAttributes(t, h.Sink.WaitForKind("failure"), map[string]string{"endedby": "server", "cancelled": ""})
}

// The agent serves only once the model server is up, so a probe of the agent reflects the model server's state.
func TestAgentWaitsForModelServer(t *testing.T) {
	modelAddress, err := freeport.Reserve()
	if err != nil {
		t.Fatal(err)
	}

	h := newHarness(t, agenttest.WithArgs("--target=http://"+modelAddress))
	earlyRequestStatus := getInBackground(t, h.URL+"/v1/x")
	status, body := h.AdminGet("/readyz")
	if status != http.StatusServiceUnavailable || !strings.Contains(body, modelAddress) {
		t.Errorf("/readyz without a model server: got %d %q, want 503 and the address %s", status, body, modelAddress)
	}
	agenttest.Eventually(t, "the agent logs the model server's address", func() bool {
		return strings.Contains(h.Logs.String(), modelAddress)
	})

	agenttest.ServeAt(t, modelAddress, agenttest.Predictor())
	if status := <-earlyRequestStatus; status != http.StatusOK {
		t.Errorf("early request: got status %d, want 200", status)
	}
	if status, _ := h.AdminGet("/readyz"); status != http.StatusOK {
		t.Errorf("/readyz: got status %d, want 200", status)
	}
}

// KServe lets queue-proxy probe the model server, so a request can arrive before the agent has seen the model server.
// Everywhere else, a TCP probe of the agent relies on the closed port.
func TestProxyPortBeforeModelServerStarts(t *testing.T) {
	for modelFlag, wantOpen := range map[string]bool{"--component-port=": true, "--target=http://127.0.0.1:": false} {
		t.Run(modelFlag, func(t *testing.T) {
			t.Parallel()
			modelAddress, modelPort := reservePort(t)
			proxyAddress, proxyPort := reservePort(t)
			newInstance := func(args []string, proxy, admin net.Listener, logs io.Writer) agenttest.Instance {
				proxy.Close() // The agent opens its own port.
				return newAgent(args, nil, admin, logs)
			}
			agent := agenttest.InProcess(newInstance)(t, []string{modelFlag + modelPort, "--port=" + proxyPort})
			agenttest.Eventually(t, "the agent waits for the model server", func() bool {
				return strings.Contains(agent.Logs.String(), modelAddress)
			})

			conn, err := net.Dial("tcp", proxyAddress)
			if isOpen := err == nil; isOpen != wantOpen {
				t.Fatalf("got the dial error %v, want an open port: %t", err, wantOpen)
			}
			if !wantOpen {
				return
			}
			defer conn.Close()
			if _, err := io.WriteString(conn, "GET /v1/x HTTP/1.0\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			agenttest.ServeAt(t, modelAddress, agenttest.Predictor())
			if status, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(status, "200 OK") {
				t.Errorf("got the status line %q and the error %v, want 200", status, err)
			}
		})
	}
}

func reservePort(t *testing.T) (address, port string) {
	t.Helper()
	address, err := freeport.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	_, port, _ = strings.Cut(address, ":")
	return address, port
}

// A pod can be deleted before its model server has ever started.
func TestShutdownWithoutModelServer(t *testing.T) {
	h := newHarness(t, agenttest.WithArgs("--target=http://127.0.0.1:1"))
	h.Terminate()
	h.Wait()
}
