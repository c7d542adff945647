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

// askEvery is the time between two questions of an agent.
const askEvery = 10 * time.Second

// agent asks the controller for settings, as pkg/agent does.
type agent struct{ service, tag, settings string }

func (a *agent) ask(client *http.Client) {
	request, err := http.NewRequest(http.MethodGet, "http://127.0.0.1:8081/"+a.service, nil)
	if err != nil {
		panic(err)
	}
	request.Header.Set("If-None-Match", a.tag)
	response, err := client.Do(request)
	if err != nil {
		return // The controller starts.
	}
	defer response.Body.Close()
	if text, err := io.ReadAll(response.Body); err == nil && response.StatusCode == http.StatusOK {
		a.tag, a.settings = response.Header.Get("ETag"), string(text)
	}
}

type agents []*agent

// ask has each agent ask so many times, spread over the time between two questions.
func (all agents) ask(t *testing.T, rounds int) {
	t.Helper()
	client := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	const steps = 100
	ticker := time.NewTicker(askEvery / steps)
	defer ticker.Stop()
	var asking sync.WaitGroup
	defer asking.Wait()
	for range rounds {
		for step := range steps {
			<-ticker.C
			asking.Wait()
			for i := step; i < len(all); i += steps {
				asking.Go(func() { all[i].ask(client) })
			}
		}
	}
}

// await has agents ask until all have settings with a text.
func (all agents) await(t *testing.T, text string) {
	t.Helper()
	for missing := len(all); missing > 0; {
		all.ask(t, 1)
		missing = 0
		for _, a := range all {
			if !strings.Contains(a.settings, text) {
				missing++
			}
		}
		if t.Context().Err() != nil {
			t.Fatalf("%d agents have no %q", missing, text)
		}
	}
}
