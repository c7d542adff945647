//go:build faults

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package faults

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/test/lib/agenttest"
)

// TestErasureWithForwardedUser holds what docs/table/conversations.md promises: if each hop reads the user in a header,
// an erasure does not depend on the gateway's rows.
func TestErasureWithForwardedUser(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		settings  string
		hasOutage bool
	}{
		"shedding": {hasOutage: true},
		"sampling": {settings: "sampling: {percent: 25}"},
	} {
		t.Run(name, func(t *testing.T) {
			runParallel(t, func(t *testing.T, rng *rand.Rand) {
				server := newTableHarness(t, rng)
				var isDown atomic.Bool
				isDown.Store(test.hasOutage)
				toTable := newReverseProxy(t, server.baseURL)
				gatewaySink := agenttest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if isDown.Load() {
						w.WriteHeader(http.StatusServiceUnavailable)
						return
					}
					toTable.ServeHTTP(w, r)
				}))
				model := startHop(t, "llama", test.settings, server.baseURL, http.HandlerFunc(answerChat))
				gateway := startHop(t, "gateway", test.settings, gatewaySink.URL, newReverseProxy(t, model.URL))

				sendChats(t, gateway)
				isDown.Store(false)
				model.WaitIdle()
				if shed := gateway.WaitIdle().Events.Lost["shed"]; test.hasOutage && shed == 0 {
					t.Fatal("the gateway's agent has shed nothing")
				}
				checkErasureOfUser42(t, server)
			})
		})
	}
}

func startHop(t *testing.T, service, settings, sinkURL string, server http.Handler) *agenttest.Harness {
	t.Helper()
	lines := []string{"service: " + service, "namespace: shop", "headers: {userid: X-User}", settings}
	return agenttest.NewHarness(t, new(harnessConfig).launcher(), agenttest.WithModel(server), agenttest.WithArgs(
		"--sink="+sinkURL, "--buffer-bytes=4194304", "--settings="+strings.Join(lines, "\n")))
}

func newReverseProxy(t *testing.T, target string) http.Handler {
	t.Helper()
	targetURL, err := url.Parse(target)
	if err != nil {
		t.Fatal(err)
	}
	return httputil.NewSingleHostReverseProxy(targetURL)
}

func answerChat(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, `{"choices":[{"message":{"content":"In Lisbon."},"finish_reason":"stop"}]}`)
}

// sendChats sends twice as much as an agent's buffer holds. Every other chat is by the user 42, and about a zebra.
func sendChats(t *testing.T, gateway *agenttest.Harness) {
	t.Helper()
	for i := range 400 {
		user, text := "42", "Where is my zebra?"
		if i%2 == 1 {
			user, text = "43", "Where is my marmot?"
		}
		header := http.Header{"Content-Type": {"application/json"}, "X-User": {user}, "X-Request-Id": {fmt.Sprint(i)}}
		text += strings.Repeat(" filler", 3000)
		body := `{"model":"chat","messages":[{"role":"user","content":"` + text + `"}]}`
		resp, _ := gateway.Do(http.MethodPost, "/v1/chat/completions", header, strings.NewReader(body))
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("chat %d: got status %d, want 200", i, resp.StatusCode)
		}
	}
}

func checkErasureOfUser42(t *testing.T, server *tableHarness) {
	t.Helper()
	// find returns the rows with a text as SERVICE/REQUEST_ID.
	find := func(text string) map[string]bool {
		rows := make(map[string]bool)
		query := table.Query{Filter: table.Filter{Text: text}, Projection: table.ShortColumns}
		for x, err := range server.api.Select(t.Context(), query) {
			if err != nil {
				t.Fatal(err)
			}
			rows[x.Service+"/"+x.RequestID] = true
		}
		return rows
	}
	rows, others := find("zebra"), find("marmot")
	lackingGateway := 0
	for row := range rows {
		if id, isModel := strings.CutPrefix(row, "llama/"); isModel && !rows["gateway/"+id] {
			lackingGateway++
		}
	}
	t.Logf("the user has %d rows, of which %d are the model's and lack the gateway's", len(rows), lackingGateway)
	if lackingGateway == 0 {
		t.Fatal("no row of the gateway is missing")
	}

	erase := exec.CommandContext(t.Context(), cliBinary, "erase", "--from", server.baseURL, "--yes", "user_id=42")
	if output, err := erase.CombinedOutput(); err != nil {
		t.Errorf("erase: %v: %s", err, output)
	}
	if left := find("zebra"); len(left) > 0 {
		t.Errorf("%d of the user's %d rows remain", len(left), len(rows))
	}
	if left := find("marmot"); len(left) != len(others) {
		t.Errorf("another user has %d rows, want %d", len(left), len(others))
	}
}
