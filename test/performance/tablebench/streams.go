/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

const (
	streamCount, framesPerStream = 2000, 500
	// streamsPerBatch are in flight together, like the chats of measureIngest. Their frames fit into the agent's buffer,
	// which would otherwise make any build merge them.
	streamsPerBatch = 40
)

// measureStreams sends streamed answers through the build's agent, with its default settings, to its table server.
func (b *bench) measureStreams(ctx context.Context) (figures, error) {
	dir := filepath.Join(b.dir, "streams")
	defer os.RemoveAll(dir)
	var meter eventMeter
	used, err := b.withServer(ctx, dir, func(s *server) error {
		eventsURL, err := url.Parse(s.eventsURL)
		if err != nil {
			return err
		}
		meter.next = &httputil.ReverseProxy{
			Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(eventsURL) },
			Transport: client.Transport,
		}
		if err := b.sendStreams(ctx, &meter); err != nil {
			return err
		}
		return s.waitUntilIdle(ctx)
	})
	if err != nil {
		return nil, err
	}
	if rows := countRows(dir); rows != streamCount {
		return nil, fmt.Errorf("the files have %d rows, want %d", rows, streamCount)
	}
	if events := meter.eventsWithBody.Load(); events != 2*streamCount {
		return nil, fmt.Errorf("%d requests and responses had a body, want %d", events, 2*streamCount)
	}
	return figures{
		streamBytes: float64(meter.bodyBytes.Load()) / streamCount,
		streamCPU:   float64(used.cpu.Microseconds()) / streamCount,
	}, nil
}

// sendStreams runs a model and an agent, and returns when the meter has passed on the events of all streams.
func (b *bench) sendStreams(ctx context.Context, meter *eventMeter) error {
	sink := httptest.NewServer(meter)
	defer sink.Close()
	model := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		seed, _ := strconv.ParseUint(r.Header.Get("Seed"), 10, 64)
		_, response := b.corpus.ChatStream(seed, framesPerStream)
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, response)
	}))
	defer model.Close()

	addresses, err := freeAddresses(1)
	if err != nil {
		return err
	}
	_, port, _ := net.SplitHostPort(addresses[0])
	agent := exec.CommandContext(ctx, b.program("agent"),
		"--port", port, "--admin-port=0", "--target", model.URL, "--sink", sink.URL)
	if err := agent.Start(); err != nil {
		return fmt.Errorf("start the agent: %w", err)
	}
	defer func() {
		_ = agent.Process.Kill()
		_ = agent.Wait()
	}()
	agentURL := "http://" + addresses[0]
	err = poll(ctx, func() bool {
		_, err := get(ctx, agentURL+"/healthz") // The agent does not log health checks.
		return err == nil
	})
	if err != nil {
		return fmt.Errorf("wait for the agent: %w", err)
	}

	for sent := uint64(0); sent < streamCount; {
		var batch errgroup.Group
		for range streamsPerBatch {
			seed := sent
			batch.Go(func() error { return b.requestStream(ctx, agentURL, seed) })
			sent++
		}
		if err := batch.Wait(); err != nil {
			return err
		}
		if err := poll(ctx, func() bool { return meter.events.Load() >= 2*sent }); err != nil {
			return fmt.Errorf("wait for the events: %w", err)
		}
	}
	return nil
}

func (b *bench) requestStream(ctx context.Context, agentURL string, seed uint64) error {
	body, _ := b.corpus.ChatStream(seed, 0)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, agentURL+"/v1/chat/completions",
		strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header = http.Header{"Content-Type": {"application/json"}, "Seed": {strconv.FormatUint(seed, 10)}}
	_, err = do(request)
	return err
}

// eventMeter counts the events of exchanges on their way to the next handler.
type eventMeter struct {
	next                   http.Handler
	events, eventsWithBody atomic.Uint64
	bodyBytes              atomic.Int64
}

func (m *eventMeter) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.next.ServeHTTP(w, r)
	if strings.HasSuffix(r.Header.Get("Ce-Type"), ".report") {
		return
	}
	if r.ContentLength > 0 {
		m.eventsWithBody.Add(1)
		m.bodyBytes.Add(r.ContentLength)
	}
	m.events.Add(1)
}
