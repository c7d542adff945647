/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// earlyResponses are complete responses that keep their connection open, of each class of status and each framing.
var earlyResponses = func() (responses []string) {
	for _, status := range []string{"200 OK", "202 Accepted", "307 Moved", "401 No", "503 No"} {
		for _, framing := range []string{
			"Content-Length: 0\r\n\r\n",
			"Content-Length: 2\r\n\r\nok",
			"Content-Length: 9000\r\n\r\n" + strings.Repeat("a", 9000),
			"Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
		} {
			responses = append(responses, "HTTP/1.1 "+status+"\r\n"+framing)
		}
	}
	return append(responses, "HTTP/1.1 204 None\r\n\r\n", "HTTP/1.1 304 Same\r\n\r\n")
}()

func startWireInProcess(t *testing.T, hasTLS bool, args ...string) *wireRig {
	return startWire(t, hasTLS, func(options ...agenttest.Option) *agenttest.Harness {
		return newHarness(t, append(options, agenttest.WithArgs(args...))...)
	})
}

// The client sends the rest of its body once the response has had time to reach the sidecar. The sidecar waits only 50 ms
// for that, which a busy machine can miss, so one of several attempts must succeed.
func TestUploadContinuesAfterAnEarlyResponse(t *testing.T) {
	const attempts = 20
	// Without bodies, the recorder does not delay an error response.
	w := startWireInProcess(t, false, "--settings={payload: None}")
	for i, response := range earlyResponses {
		got := ""
		for attempt := 0; attempt < attempts && got != "abcd"; attempt++ {
			s := w.open(t, fmt.Sprint(i, "-", attempt))
			s.post("Content-Length: 4\r\n", "ab")
			s.modelReadsHead()
			got = s.modelReads(2)
			s.respondEarly(response)
			s.client.send("cd")
			got += s.modelReads(-1)
			s.close()
		}
		if got != "abcd" {
			t.Errorf("after %.60q, the model got %q", response, got)
		}
	}
}

func TestFailureOfTheModelDuringAnUpload(t *testing.T) {
	for name, test := range map[string]struct {
		header, body, response string
	}{
		"paused upload":       {header: "Content-Length: 4\r\n", body: "ab"},
		"paused chunks":       {header: "Transfer-Encoding: chunked\r\n", body: "2\r\nab\r\n"},
		"before 100 Continue": {header: "Expect: 100-continue\r\nContent-Length: 4\r\n"},
		"within the response": {
			header: "Content-Length: 4\r\n", body: "ab", response: "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nab",
		},
		"invalid status": {
			header: "Content-Length: 2\r\n", body: "ab", response: "HTTP/1.1 099 Odd\r\nContent-Length: 0\r\n\r\n",
		},
	} {
		for _, hasTLS := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, TLS %t", name, hasTLS), func(t *testing.T) {
				t.Parallel()
				w := startWireInProcess(t, hasTLS)
				s := w.open(t, "1")
				defer s.close()
				s.post(test.header, test.body)
				s.modelReadsHead()
				if test.body != "" {
					s.modelReads(2)
				}
				s.model.send(test.response)
				s.model.Close()

				got := s.readsToEnd("client", s.client)
				if !strings.HasSuffix(got, "<closed>") || strings.Contains(got, http.StatusText(http.StatusContinue)) {
					t.Errorf("the client got %q, want only the end of its connection", got)
				}
				checkAttributes(t, w.Sink.WaitForKind("failure"), map[string]string{"endedby": "server"})
			})
		}
	}
}

// After the model has failed, the sidecar waits for the rest of the body. A client that leaves then is not to blame.
func TestClientLeavesAfterAFailureOfTheModel(t *testing.T) {
	for _, hasTLS := range []bool{false, true} {
		endedBy := func(delay time.Duration) string {
			w := startWireInProcess(t, hasTLS)
			s := w.open(t, "1")
			defer s.close()
			s.post("Content-Length: 4\r\n", "ab")
			s.modelReadsHead()
			s.modelReads(2)
			s.model.send("nonsense\r\n\r\n")
			s.readsToEnd("model", s.model)
			time.Sleep(delay)
			s.client.Close()
			return fmt.Sprint(w.Sink.WaitForKind("failure").Extensions()["endedby"])
		}
		// The sidecar closes the model's connection just before it records the failure, and nothing shows when it has
		// done so. A client that leaves in between is blamed, so each further attempt leaves a little later.
		var got string
		for delay := time.Duration(0); got != "server" && delay < 20*time.Millisecond; delay += 2 * time.Millisecond {
			got = endedBy(delay)
		}
		if got != "server" {
			t.Errorf("TLS %t: got endedby %q, want server", hasTLS, got)
		}
	}
}
