/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// fullLoadTurn is long enough for a proxy to reach its steady state.
const fullLoadTurn = 3 * time.Second

// fullLoadPod is a proxy in front of a model that answers at once, with its measurements.
type fullLoadPod struct {
	name                  string
	proxy                 *process
	requests, wholeEvents atomic.Int64
}

// runFullLoad is run for clients that send their next request as soon as they have the answer.
func (s podScenario) runFullLoad(ctx context.Context, bins binaries) error {
	model, err := startServer(anyLoopbackPort, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"predictions":[[0.8,0.2]]}`)
	}))
	if err != nil {
		return fmt.Errorf("start model: %w", err)
	}
	defer model.Close()

	var pods []*fullLoadPod
	for _, name := range s.proxies {
		p := &fullLoadPod{name: name}
		sink, err := startServer(anyLoopbackPort, p)
		if err != nil {
			return fmt.Errorf("start sink: %w", err)
		}
		defer sink.Close()
		startProxy, err := (&pod{podScenario: s, proxyName: name}).proxyStarter(bins)
		if err != nil {
			return err
		}
		if p.proxy, err = startProxy(parsePort(model.address), sink.address); err != nil {
			return err
		}
		defer p.proxy.kill()
		if err := p.proxy.waitUntilServing(ctx, "/health"); err != nil {
			return err
		}
		pods = append(pods, p)
	}

	for played := time.Duration(0); played < time.Duration(s.seconds)*time.Second; played += fullLoadTurn {
		for _, p := range pods {
			if err := p.takeTurn(ctx, s.clients); err != nil {
				return fmt.Errorf("%s: %w", p.name, err)
			}
		}
	}
	if err := sleep(ctx, drainQuietPeriod); err != nil {
		return err
	}

	fmt.Printf("\n%s:\n\n", s.title)
	table := newMarkdownTable("Proxy", "CPU per request", "Relative", "Requests/s a core", "Whole events", "Peak memory")
	for _, p := range pods {
		seconds := p.cpuSecondsPerRequest()
		printMarkdownRow(table, p.name, fmt.Sprintf("%.0f µs", seconds*1e6),
			fmt.Sprintf("%.2f", seconds/pods[0].cpuSecondsPerRequest()), strconv.Itoa(int(1/seconds)),
			fmt.Sprint(p.wholeEvents.Load(), " of ", 2*p.requests.Load()), formatPeakMemory(p.proxy))
	}
	return table.Flush()
}

func (p *fullLoadPod) cpuSecondsPerRequest() float64 {
	return p.proxy.cpuTime().Seconds() / float64(p.requests.Load())
}

// ServeHTTP is the sink.
func (p *fullLoadPod) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	size, _ := io.Copy(io.Discard, r.Body)
	if size > 0 && r.Header.Get("Ce-Subject") == predictPath && r.Header.Get("Ce-Omitted") == "" {
		p.wholeEvents.Add(1)
	}
	w.WriteHeader(http.StatusAccepted)
}

func (p *fullLoadPod) takeTurn(ctx context.Context, clients int) error {
	ctx, cancel := context.WithTimeout(ctx, fullLoadTurn)
	defer cancel()
	errs := make([]error, clients)
	var running sync.WaitGroup
	for index := range clients {
		running.Go(func() { errs[index] = p.runClient(ctx, podClient{random: rand.New(rand.NewPCG(1, uint64(index)))}) })
	}
	running.Wait()
	return errors.Join(errs...)
}

// runClient writes to the socket itself, because http.Client would take the cores that the proxy needs.
func (p *fullLoadPod) runClient(ctx context.Context, c podClient) error {
	conn, err := net.Dial("tcp", p.proxy.address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(fullLoadTurn + time.Minute)); err != nil {
		return err
	}

	body := smallPrediction(c).body
	request := strings.Join([]string{
		"POST " + predictPath + " HTTP/1.1", "Host: model", "Content-Type: application/json",
		"Content-Length: " + strconv.Itoa(len(body)), "", string(body),
	}, "\r\n")
	for reader := bufio.NewReader(conn); ctx.Err() == nil; p.requests.Add(1) {
		if _, err := io.WriteString(conn, request); err != nil {
			return err
		}
		response, err := http.ReadResponse(reader, nil)
		if err != nil {
			return err
		}
		if err := response.Body.Close(); err != nil { // This reads the body.
			return err
		}
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("got status %s", response.Status)
		}
	}
	return nil
}
