//go:build scale

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package scale

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	// pollInterval is how often an agent polls the settings server.
	pollInterval      = 10 * time.Second
	settingsServerURL = "http://127.0.0.1:8081"
)

// fakeAgent polls the settings server in the same way as pkg/agent.
type fakeAgent struct {
	// serviceKey is the "namespace/name" of the agent's Knative Service.
	serviceKey string
	// key is that of the namespace.
	key  string
	etag string
	// settings is the body of the last 200 response.
	settings string
}

func (a *fakeAgent) poll(client *http.Client) {
	req, err := http.NewRequest(http.MethodGet, settingsServerURL+"/"+a.serviceKey, nil)
	if err != nil {
		panic(err)
	}
	req.Header.Set("If-None-Match", a.etag)
	req.SetBasicAuth("sidecar", a.key)

	resp, err := client.Do(req)
	if err != nil {
		return // The controller is still starting.
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return
	}
	a.etag = resp.Header.Get("ETag")
	a.settings = string(body)
}

// pollAll makes every agent poll once per round. A round lasts pollInterval, and the polls are spread evenly over it.
func pollAll(agents []*fakeAgent, rounds int) {
	const batchesPerRound = 100
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	ticker := time.NewTicker(pollInterval / batchesPerRound)
	defer ticker.Stop()

	var wg sync.WaitGroup
	for range rounds {
		for batch := range batchesPerRound {
			<-ticker.C
			wg.Wait() // At most one batch is in flight.
			for i := batch; i < len(agents); i += batchesPerRound {
				wg.Go(func() { agents[i].poll(client) })
			}
		}
	}
	wg.Wait()
}

// waitForSettings polls until the settings of every agent contain want.
func waitForSettings(t *testing.T, agents []*fakeAgent, want string) {
	t.Helper()
	// The first rounds can pass while the controller fills its caches.
	const maxRounds = 6
	for range maxRounds {
		pollAll(agents, 1)

		staleAgents := 0
		for _, agent := range agents {
			if !strings.Contains(agent.settings, want) {
				staleAgents++
			}
		}
		if staleAgents == 0 {
			return
		}
		t.Logf("%d agents do not have %q in their settings yet", staleAgents, want)
	}
	t.Fatalf("%q did not reach all agents in %d polls", want, maxRounds)
}
