/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/dev/samplemodel"
)

const (
	predictions = 1000
	interval    = 20 * time.Millisecond
	// The sink is away from the 250th prediction on.
	outageAfter = 250
	outage      = 10 * time.Second
	// patience bounds the wait for the last events.
	patience = 30 * time.Second

	// photoBytes is the size of a request to the sink that never answers.
	photoBytes = 500_000
)

// result is what became of one agent's events.
type result struct {
	delivered, counted int
	slowest, cpu       time.Duration
	// memory is the most that the agent took, and stuck the same with a sink that never answers.
	memory, stuck int64
}

// outages shows both agents with a sink that is away for a while.
func outages(ctx context.Context, kserve, sidenote string) error {
	model, err := serve("127.0.0.1:0", samplemodel.New())
	if err != nil {
		return err
	}
	defer model.Close()
	var results [2]result
	for i, path := range []string{kserve, sidenote} {
		log.Printf("%s: %d predictions in %s, the sink is away for %s", path[strings.LastIndex(path, "/")+1:], predictions, predictions*interval, outage)
		if results[i], err = withOutage(ctx, path, port(model.address)); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		log.Printf("%s: %d predictions with a photo, the sink never answers", path[strings.LastIndex(path, "/")+1:], predictions)
		if results[i].stuck, err = withStuckSink(ctx, path, port(model.address)); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', tabwriter.AlignRight)
	row := func(name string, of func(result) string) {
		fmt.Fprintf(table, "%s\t%s\t%s\t\n", name, of(results[0]), of(results[1]))
	}
	fmt.Fprintf(table, "\tKServe's agent\tSidenote's\t\n")
	row(fmt.Sprintf("events delivered, of %d", 2*predictions), func(r result) string { return strconv.Itoa(r.delivered) })
	row("lost without a trace", func(r result) string { return strconv.Itoa(2*predictions - r.delivered - r.counted) })
	row("lost and counted", func(r result) string { return strconv.Itoa(r.counted) })
	row("CPU time", func(r result) string { return r.cpu.String() })
	row("memory at most", func(r result) string { return fmt.Sprintf("%d MiB", r.memory>>20) })
	row("with a sink that never answers", func(r result) string { return fmt.Sprintf("%d MiB", r.stuck>>20) })
	row("slowest prediction", func(r result) string { return r.slowest.Round(100 * time.Microsecond).String() })
	return table.Flush()
}

func withOutage(ctx context.Context, path string, model int) (r result, err error) {
	events := newSink()
	if err := events.open(); err != nil {
		return r, err
	}
	defer events.close()
	agent, address, err := start(path, model, events.address)
	if err != nil {
		return r, err
	}
	defer agent.end()
	if err := agent.await(ctx, address+"/v1/models/iris"); err != nil {
		return r, err
	}
	for i := range predictions {
		if i == outageAfter {
			events.close()
			time.AfterFunc(outage, func() { _ = events.open() })
		}
		took, err := predict(address, samplemodel.Request)
		if err != nil {
			return r, err
		}
		r.slowest = max(r.slowest, took)
		if !sleep(ctx, interval-took) {
			return r, ctx.Err()
		}
	}
	for begun := time.Now(); events.count() < 2*predictions && time.Since(begun) < patience; {
		if !sleep(ctx, 50*time.Millisecond) {
			return r, ctx.Err()
		}
	}
	r.delivered, r.counted, r.cpu, r.memory = events.count(), countedLosses(), agent.cpu(), agent.memory()
	return r, nil
}

// withStuckSink returns the most memory that an agent takes if its sink accepts events and never answers. Where a container has a
// limit, the agent ends there, and the model's traffic with it: https://github.com/kserve/kserve/issues/6167.
func withStuckSink(ctx context.Context, path string, model int) (memory int64, err error) {
	events, err := serve("127.0.0.1:0", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}))
	if err != nil {
		return 0, err
	}
	defer events.Close()
	agent, address, err := start(path, model, events.address)
	if err != nil {
		return 0, err
	}
	defer agent.end()
	if err := agent.await(ctx, address+"/v1/models/iris"); err != nil {
		return 0, err
	}
	photo := `{"instances": [[1.0]], "photo": "` + strings.Repeat("A", photoBytes) + `"}`
	for range predictions {
		if _, err := predict(address, photo); err != nil {
			return 0, err
		}
	}
	return agent.memory(), ctx.Err()
}

// predict returns how long a prediction takes.
func predict(address, request string) (time.Duration, error) {
	begun := time.Now()
	response, err := http.Post(address+"/v1/models/iris:predict", "application/json", strings.NewReader(request))
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	if response.StatusCode != http.StatusOK {
		return 0, errors.New("a prediction failed: " + response.Status)
	}
	return time.Since(begun), nil
}

// countedLosses asks the agent how many events it lost. KServe's doesn't count.
func countedLosses() (lost int) {
	response, err := http.Get("http://127.0.0.1:9082/status")
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	var status struct{ Events struct{ Lost map[string]int } }
	_ = json.NewDecoder(response.Body).Decode(&status)
	for _, count := range status.Events.Lost {
		lost += count
	}
	return lost
}

// sink counts events of requests and responses, each once.
type sink struct {
	*server
	address string

	mu   sync.Mutex
	seen map[string]bool
}

func newSink() *sink { return &sink{address: "127.0.0.1:0", seen: make(map[string]bool)} }

// open opens the sink at the address that it had before.
func (s *sink) open() (err error) {
	if s.server, err = serve(s.address, s); err == nil {
		s.address = s.server.address
	}
	return err
}

func (s *sink) close() { _ = s.server.Close() }

func (s *sink) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet {
		fmt.Fprintln(w, s.count())
	}
	_, _ = io.Copy(io.Discard, r.Body)
	kind := r.Header.Get("Ce-Type")
	if strings.HasSuffix(kind, ".request") || strings.HasSuffix(kind, ".response") {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.seen[r.Header.Get("Ce-Id")+kind] = true
	}
}

func (s *sink) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.seen)
}
