/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/sidenote-dev/sidenote/test/queueproxy"
)

// load is a number of exchanges a second, each with a request and a response of so many bytes.
type load struct{ rate, size int }

var loads = []load{{1000, 1 << 10}, {500, 64 << 10}}

const (
	rounds  = 5
	seconds = 5
)

// place is where events are made, beside a queue-proxy.
type place struct {
	name string
	// agent is the program behind the queue-proxy, or empty.
	agent string
	// inside says that the queue-proxy makes them itself.
	inside bool
	// Of each round: the CPU time of an exchange in µs, the 99th percentile in ms, the ms from the start of the first
	// process to the first answer, and the most MiB of queue-proxy and of the agent behind it.
	cpu, p99, start []float64
	memory          [2][]float64
}

// costs measures the places one after the other, in rounds, so that each meets the machine in the same moods.
func costs(ctx context.Context, queueProxy, kserve, sidenote string) error {
	model, err := serve("127.0.0.1:0", http.HandlerFunc(echo))
	if err != nil {
		return err
	}
	defer model.Close()
	events := newSink()
	if err := events.open(); err != nil {
		return err
	}
	defer events.close()

	table := tabwriter.NewWriter(os.Stdout, 0, 0, 1, ' ', 0)
	fmt.Fprintln(table, "| load\t| logging\t| CPU time for one exchange\t| of it for logging\t| p99\t| first answer\t| memory of queue-proxy\t| of the agent\t|")
	fmt.Fprintln(table, strings.Repeat("|---\t", 8)+"|")
	for _, l := range loads {
		places := []*place{
			{name: "none"}, {name: "Sidenote, in queue-proxy", inside: true},
			{name: "Sidenote's agent", agent: sidenote}, {name: "KServe's agent", agent: kserve},
		}
		for round := range rounds {
			for _, p := range places {
				log.Printf("%d a second of %d KB, round %d: %s", l.rate, l.size>>10, round+1, p.name)
				if err := p.measure(ctx, queueProxy, port(model.address), events, l); err != nil {
					return fmt.Errorf("%s: %w", p.name, err)
				}
			}
		}
		for _, p := range places {
			fmt.Fprintf(table, "| %d a second, %d KB\t| %s\t| %.0f µs\t| %.0f µs\t| %.1f ms\t| %.0f ms\t| %s\t| %s\t|\n",
				l.rate, l.size>>10, p.name, median(p.cpu), median(p.cpu)-median(places[0].cpu), median(p.p99), median(p.start),
				mebibytes(p.memory[0]), mebibytes(p.memory[1]))
		}
	}
	return table.Flush()
}

// measure runs a queue-proxy, and what is behind it, under a load.
func (p *place) measure(ctx context.Context, queueProxy string, model int, events *sink, l load) error {
	directory, err := os.MkdirTemp("", "sidenote-compare-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(directory)
	var processes []process
	defer func() {
		for _, process := range processes {
			process.end()
		}
	}()
	pod := queueproxy.Pod{Directory: directory, Service: "default/iris", Revision: "iris-00001", Port: model}
	if p.inside {
		pod.Annotations = queueproxy.Capturing(arguments(0, model, events.address))
	}
	begun := time.Now()
	if p.agent != "" {
		agent, address, err := start(p.agent, model, events.address)
		if err != nil {
			return err
		}
		processes = append(processes, agent)
		if err := agent.await(ctx, address+"/"); err != nil {
			return err
		}
		pod.Port = port(strings.TrimPrefix(address, "http://"))
	}
	command, address, _, err := pod.Command(queueProxy)
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		return err
	}
	processes = append(processes, process{command})
	address = "http://" + address
	if err := processes[len(processes)-1].await(ctx, address+"/"); err != nil {
		return err
	}
	p.start = append(p.start, float64(time.Since(begun).Milliseconds()))
	cpu := func() (all time.Duration) {
		for _, process := range processes {
			all += process.cpu()
		}
		return all
	}
	body := bytes.Repeat([]byte("x"), l.size)
	send(ctx, address, body, l.rate, 1)
	before, logged := cpu(), events.count()
	times := send(ctx, address, body, l.rate, seconds)
	if ctx.Err() != nil || len(times) == 0 {
		return fmt.Errorf("%d exchanges: %w", len(times), ctx.Err())
	}
	logs := p.inside || p.agent != ""
	for waited := 0; logs && events.count()-logged < 2*len(times) && waited < seconds; waited++ {
		sleep(ctx, time.Second) // The last events are part of the cost.
	}
	p.cpu = append(p.cpu, float64((cpu()-before).Microseconds())/float64(len(times)))
	p.p99 = append(p.p99, float64(times[len(times)*99/100].Microseconds())/1000)
	if logged := events.count() - logged; logs && logged < 2*len(times) {
		log.Printf("only %d events of %d exchanges have arrived", logged, len(times))
	}
	slices.Reverse(processes)
	for i, process := range processes {
		p.memory[i] = append(p.memory[i], float64(process.memory())/(1<<20))
	}
	return nil
}

// send begins exchanges at a rate, whether or not earlier ones have ended, and returns their times, sorted.
func send(ctx context.Context, address string, body []byte, rate, seconds int) (times []time.Duration) {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}, Timeout: time.Minute}
	defer client.CloseIdleConnections()
	var mu sync.Mutex
	var exchanges sync.WaitGroup
	begun := time.Now()
	for i := range rate * seconds {
		if !sleep(ctx, time.Until(begun.Add(time.Duration(i)*time.Second/time.Duration(rate)))) {
			break
		}
		exchanges.Go(func() {
			begun := time.Now()
			response, err := client.Post(address+"/v1/models/iris:predict", "application/octet-stream", bytes.NewReader(body))
			if err != nil {
				return
			}
			_, _ = io.Copy(io.Discard, response.Body)
			response.Body.Close()
			mu.Lock()
			defer mu.Unlock()
			times = append(times, time.Since(begun))
		})
	}
	exchanges.Wait()
	slices.Sort(times)
	return times
}

func median(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}

func mebibytes(values []float64) string {
	if len(values) == 0 {
		return ""
	}
	return fmt.Sprintf("%.1f MiB", median(values))
}

// echo is a model that responds with what it gets.
func echo(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = w.Write(body)
}
