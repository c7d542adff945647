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
	"os/exec"
	"path/filepath"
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

// A machine's speed changes by a quarter within a minute. So the places take turns of a second, and each meets it in the
// same moods.
const (
	turns  = 20
	warmUp = 200 * time.Millisecond
	starts = 5
)

// place is where events are made, beside a queue-proxy.
type place struct {
	name string
	// agent is the program behind the queue-proxy, or empty.
	agent string
	// inside says that the queue-proxy makes them itself.
	inside bool

	// processes are the queue-proxy, which serves at the address, and the agent.
	processes []process
	address   string
	// starts are the times from the start of the first process to the first answer, and p99s has one for each turn. cpu is what so many
	// exchanges took together.
	starts, p99s []time.Duration
	cpu          time.Duration
	exchanges    int64
}

// costs measures all places under all loads, and prints a table.
func costs(ctx context.Context, queueProxy, kserve, sidenote string) error {
	model, err := serve("127.0.0.1:0", http.HandlerFunc(echo))
	if err != nil {
		return err
	}
	defer model.Close()
	events, err := startSink(ctx)
	if err != nil {
		return err
	}
	defer events.end()

	table := tabwriter.NewWriter(os.Stdout, 0, 0, 1, ' ', 0)
	fmt.Fprintln(table, "| load\t| logging\t| CPU time for one exchange\t| of it for logging\t| p99\t| first answer\t| memory of queue-proxy\t| of the agent\t|")
	fmt.Fprintln(table, strings.Repeat("|---\t", 8)+"|")
	for _, l := range loads {
		log.Printf("%d a second of %d KB: two minutes", l.rate, l.size>>10)
		places := []*place{
			{name: "none"}, {name: "Sidenote, in queue-proxy", inside: true},
			{name: "Sidenote's agent", agent: sidenote}, {name: "KServe's agent", agent: kserve},
		}
		if err := l.compare(ctx, table, places, queueProxy, port(model.address), events); err != nil {
			return err
		}
	}
	return table.Flush()
}

// compare writes a row for each place. The first one doesn't log.
func (l load) compare(ctx context.Context, table io.Writer, places []*place, queueProxy string, model int, events distantSink) error {
	for _, p := range places {
		defer p.end()
	}
	for range starts {
		for _, p := range places {
			p.end()
			if err := p.start(ctx, queueProxy, model, events.address); err != nil {
				return fmt.Errorf("%s: %w", p.name, err)
			}
		}
	}
	for range turns {
		for _, p := range places {
			if err := p.turn(ctx, events, l); err != nil {
				return fmt.Errorf("%s: %w", p.name, err)
			}
		}
	}
	each := func(p *place) int64 { return p.cpu.Microseconds() / p.exchanges }
	for _, p := range places {
		var memory [2]string
		for i, process := range p.processes {
			memory[i] = fmt.Sprintf("%.1f MiB", float64(process.memory())/(1<<20))
		}
		fmt.Fprintf(table, "| %d a second, %d KB\t| %s\t| %d µs\t| %d µs\t| %.2f ms\t| %.0f ms\t| %s\t| %s\t|\n",
			l.rate, l.size>>10, p.name, each(p), each(p)-each(places[0]), percentile(p.p99s, 50).Seconds()*1000, percentile(p.starts, 50).Seconds()*1000, memory[0], memory[1])
	}
	return nil
}

// start starts a queue-proxy and what is behind it, and waits for the model's first answer.
func (p *place) start(ctx context.Context, queueProxy string, model int, sink string) error {
	pod := queueproxy.Pod{Directory: filepath.Dir(queueProxy), Service: "default/iris", Revision: "iris-00001", Port: model}
	if p.inside {
		pod.Annotations = queueproxy.CaptureAnnotations(arguments(0, model, sink))
	}
	begun := time.Now()
	if p.agent != "" {
		agent, address, err := start(p.agent, model, sink)
		if err != nil {
			return err
		}
		p.processes = []process{agent}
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
	p.processes, p.address = slices.Insert(p.processes, 0, process{command}), "http://"+address
	err = p.processes[0].await(ctx, p.address+"/")
	p.starts = append(p.starts, time.Since(begun))
	return err
}

func (p *place) end() {
	for _, process := range p.processes {
		process.end()
	}
	p.processes = nil
}

// turn measures a second of a load, until its last event has arrived.
func (p *place) turn(ctx context.Context, events distantSink, l load) error {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}, Timeout: time.Minute}
	defer client.CloseIdleConnections()
	for _, length := range []time.Duration{warmUp, time.Second} {
		cpu, logged := -p.cpuSoFar(), events.count()
		times := send(ctx, client, p.address, l, length)
		if ctx.Err() != nil || len(times) == 0 {
			return fmt.Errorf("%d exchanges: %w", len(times), ctx.Err())
		}
		for waits := 0; (p.inside || p.agent != "") && events.count()-logged < 2*len(times); waits++ {
			if !sleep(ctx, 5*time.Millisecond) || waits == 1000 {
				log.Printf("%s: only %d events of %d exchanges have arrived", p.name, events.count()-logged, len(times))
				break
			}
		}
		if length != warmUp {
			p.cpu, p.exchanges, p.p99s = p.cpu+cpu+p.cpuSoFar(), p.exchanges+int64(len(times)), append(p.p99s, percentile(times, 99))
		}
	}
	return nil
}

func (p *place) cpuSoFar() (all time.Duration) {
	for _, process := range p.processes {
		all += process.cpu()
	}
	return all
}

// send begins exchanges at a rate, whether or not earlier ones have ended, and returns their times.
func send(ctx context.Context, client *http.Client, address string, l load, length time.Duration) (times []time.Duration) {
	body := bytes.Repeat([]byte("x"), l.size)
	var mu sync.Mutex
	var exchanges sync.WaitGroup
	begun := time.Now()
	for at := time.Duration(0); at < length; at += time.Second / time.Duration(l.rate) {
		if !sleep(ctx, time.Until(begun.Add(at))) {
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
	return times
}

// percentile returns the time that so many of a hundred times are below.
func percentile(times []time.Duration, of int) time.Duration {
	slices.Sort(times)
	return times[len(times)*of/100]
}

// distantSink is a sink that takes as little from the others as a Broker on another node does: it is a process that gets
// only the time that nobody else wants.
type distantSink struct {
	process
	address string
}

func startSink(ctx context.Context) (s distantSink, err error) {
	if s.address, err = freeAddress(); err != nil {
		return s, err
	}
	s.Cmd = exec.Command("chrt", "--idle", "0", os.Args[0], "-sink="+s.address)
	if err := s.Start(); err != nil {
		return s, err
	}
	return s, s.await(ctx, "http://"+s.address)
}

func (s distantSink) count() (events int) {
	if response, err := http.Get("http://" + s.address); err == nil {
		_, _ = fmt.Fscanln(response.Body, &events)
		response.Body.Close()
	}
	return events
}

// echo is a model that responds with what it gets.
func echo(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = w.Write(body)
}
