/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/internal/broker"
	"github.com/sidenote-dev/sidenote/pkg/cli/dev/internal/demo"
	"github.com/sidenote-dev/sidenote/pkg/cli/dev/samplemodel"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink"
	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// stallTimeout is how long the shutdown waits for an external subscriber or OTLP endpoint that makes no progress.
	// This timeout does not apply to the components in this process, however slow they are.
	stallTimeout = 30 * time.Second
	// A shutdown that takes longer than progressDelay prints what it is waiting for, once per progressInterval.
	progressDelay    = time.Second
	progressInterval = 3 * time.Second
)

// pipeline holds the running components. Events flow from left to right, and shutdown drains them in that order:
//
//	client -> agent -> Broker -+-> subscribers of Triggers
//	            |              +-> event printer
//	            v              +-> inference table -> Parquet files, OTLP endpoint
//	       model server
//
// Agents respond to clients without waiting for the Broker. After a burst of requests, the backlog of events can
// therefore take much longer to process than the requests took.
type pipeline struct {
	options  Options
	topology *topology

	agents  []*localAgent
	broker  *broker.Broker
	printer *eventPrinter
	table   *localTable
	// deliveries records the events that each Trigger received, if Options.Once is set.
	deliveries deliveryLog

	// shuttingDown is closed when the shutdown begins.
	shuttingDown chan struct{}
	// abortCtx is canceled to skip the rest of the graceful shutdown.
	abortCtx context.Context
	abort    context.CancelFunc
	// workers are the goroutines of the Broker, the HTTP servers and the table's flush loop. They run until stopWorkers
	// cancels workersCtx.
	workersCtx  context.Context
	stopWorkers context.CancelFunc
	workers     sync.WaitGroup
}

// newPipeline opens the inference table and starts the Broker. The caller must call shutdown.
func newPipeline(ctx context.Context, topology *topology, options Options) (*pipeline, error) {
	p := &pipeline{
		options:      options,
		topology:     topology,
		printer:      newEventPrinter(topology, options),
		shuttingDown: make(chan struct{}),
	}
	var err error
	if p.table, err = openTable(options, brokerSink{p}); err != nil {
		return nil, err
	}
	p.abortCtx, p.abort = context.WithCancel(context.WithoutCancel(ctx))
	p.workersCtx, p.stopWorkers = context.WithCancel(p.abortCtx)
	go func() {
		select {
		case <-options.Abort:
			p.abort()
		case <-p.abortCtx.Done():
		}
	}()

	p.broker = broker.New(slices.Concat(p.subscriberTriggers(), p.builtinTriggers()))
	p.workers.Go(func() { p.broker.Run(p.workersCtx) })
	return p, nil
}

// builtinTriggers subscribes the event printer and the inference table to every Broker.
func (p *pipeline) builtinTriggers() []broker.Trigger {
	printEvent := func(_ context.Context, event *cloudevents.Event) (*cloudevents.Event, error) {
		if p.options.Once || p.options.JSON {
			p.printer.warnOfMissingFields(event)
		}
		if p.options.Once && !p.options.JSON {
			p.deliveries.record(noTrigger, event)
			return nil, nil
		}
		return nil, p.printer.add(event)
	}
	storeEvent := func(ctx context.Context, event *cloudevents.Event) (*cloudevents.Event, error) {
		err := p.table.Ingest.Ingest(ctx, event)
		if err != nil {
			fmt.Fprintf(p.options.Stderr, "Failed to store an event in the inference table: %v\n", err)
		}
		return nil, err
	}

	var triggers []broker.Trigger
	for _, path := range p.topology.brokerPaths() {
		triggers = append(triggers,
			broker.Trigger{Name: "the terminal", BrokerPath: path, Deliver: printEvent, SkipsEchoes: true},
			broker.Trigger{Name: "the inference table", BrokerPath: path, Deliver: storeEvent},
		)
	}
	return triggers
}

// run starts the agents, and serves until ctx is done. If Options.Once is set, it sends the sample predictions and
// returns instead.
func (p *pipeline) run(ctx context.Context) error {
	if err := p.startAgents(); err != nil {
		return err
	}
	if p.options.Once {
		printWarnings(p.options.Stderr, p.topology)
		// With Once, the shutdown starts by itself, so the first Ctrl-C aborts it.
		context.AfterFunc(ctx, p.abort)
		return p.sendSamplePredictions(ctx)
	}

	if p.options.Demo {
		if err := p.storeDemoHistory(p.abortCtx); err != nil {
			return err
		}
		// Check drift now, so that the Models page marks the broken model on the first visit.
		p.table.Drift.Check(ctx)
	}
	if err := p.registerModels(); err != nil {
		return err
	}
	uiURL, err := p.startUI()
	if err != nil {
		return err
	}
	p.workers.Go(func() { p.table.Database.Run(p.workersCtx) })
	printBanner(p.options.infoWriter(), p.topology, uiURL)

	// The drift monitor sends to the Broker, so it has to stop before the Broker is drained.
	var driftMonitor sync.WaitGroup
	defer driftMonitor.Wait()
	driftMonitor.Go(func() { p.table.Drift.Run(ctx, 0) })

	if p.options.Demo {
		p.runDemo(ctx, uiURL)
		return nil
	}
	var instructionPrinters sync.WaitGroup
	defer instructionPrinters.Wait()
	for _, m := range p.topology.models {
		instructionPrinters.Go(func() { printClientInstructions(ctx, p.options.infoWriter(), m) })
	}
	<-ctx.Done()
	return nil
}

// startAgents starts an agent for every model, and a sample model server for every model without a target.
func (p *pipeline) startAgents() error {
	brokerURL, err := p.startServer(p.broker)
	if err != nil {
		return err
	}
	for _, m := range p.topology.models {
		m.brokerURL = brokerURL + m.brokerPath
		if m.brokerSink, err = sink.NewHTTP(m.brokerURL); err != nil {
			return fmt.Errorf("invalid URL of the Broker: %w", err)
		}
	}
	for _, m := range p.topology.models {
		if m.isSample {
			var sampleServer http.Handler = samplemodel.New()
			if p.options.Demo {
				sampleServer = demo.NewModelServer(m.Name)
			}
			sampleURL, err := p.startServer(sampleServer)
			if err != nil {
				return err
			}
			if m.target, err = parseTarget(sampleURL); err != nil {
				return err
			}
		}
		agent, err := startAgent(p.abortCtx, m, brokerURL, p.options)
		if err != nil {
			return err
		}
		m.agentURL = agent.url
		p.agents = append(p.agents, agent)
	}
	return nil
}

// shutdown drains each stage before it stops the next one, and returns an error that counts everything that was lost.
func (p *pipeline) shutdown() error {
	defer p.abort()
	close(p.shuttingDown)
	stopProgress := p.startProgressReports()
	defer stopProgress()

	// Stop serving, and move the agents' backlog into the Broker.
	var agents sync.WaitGroup
	for _, agent := range p.agents {
		agents.Go(func() { agent.shutdown(p.abortCtx) })
	}
	agents.Wait()

	// Deliver the Broker's backlog, including the replies that this causes.
	p.broker.Drain()
	// Store the exchanges that still await their second event, and deliver the exchange events that this causes.
	expireErr := p.table.DB.ExpirePending()
	waitWhileProgressing(p.abortCtx, func() uint64 { return p.table.ExchangeEventStats().Pending })
	p.broker.Drain()
	p.stopWorkers()
	p.workers.Wait()

	// No more events can arrive. Flush the exchanges that are still waiting for their second event.
	p.printer.flush()
	for _, agent := range p.agents {
		agent.printUnsplit(p.options.Stderr)
	}
	tableErr := p.table.close(p.abortCtx)

	return errors.Join(p.lossError(), expireErr, tableErr)
}

// lossError describes the events that the agents, the table and the Broker have lost, or returns nil.
func (p *pipeline) lossError() error {
	var errs []error
	for _, agent := range p.agents {
		errs = append(errs, agent.lossError())
	}
	if lost := p.table.ExchangeEventStats().Lost; lost > 0 {
		errs = append(errs, fmt.Errorf("failed to send %s to the Broker", strutil.Count(lost, "exchange event")))
	}
	lost := p.broker.Lost()
	for _, name := range slices.Sorted(maps.Keys(lost)) {
		errs = append(errs, fmt.Errorf("failed to deliver %s to %s", strutil.Count(lost[name], "event"), name))
	}
	if err := errors.Join(errs...); err != nil {
		return LossError{err}
	}
	return nil
}

// startProgressReports periodically prints what the shutdown is waiting for, until stop is called.
func (p *pipeline) startProgressReports() (stop func()) {
	ctx, cancel := context.WithCancel(p.abortCtx)
	var reporter sync.WaitGroup
	reporter.Go(func() {
		for delay := progressDelay; retry.Sleep(ctx, delay) == nil; delay = progressInterval {
			fmt.Fprintf(p.options.Stderr, "Shutting down: %s\n", p.describeProgress())
		}
	})
	return func() {
		cancel()
		reporter.Wait()
	}
}

func (p *pipeline) describeProgress() string {
	const hint = "Press Ctrl-C to discard them."

	events := uint64(p.broker.Backlog()) + p.table.ExchangeEventStats().Pending
	for _, agent := range p.agents {
		events += agent.Status().Events.Pending
	}
	if events > 0 {
		return fmt.Sprintf("waiting for %s to be delivered. %s", strutil.Count(events, "event"), hint)
	}
	if spans := p.table.SpanStats().Pending(); spans > 0 {
		return fmt.Sprintf("waiting for %s to be exported. %s", strutil.Count(spans, "span"), hint)
	}
	return "closing the inference table."
}

// startServer serves a handler on a free port until workersCtx is done, and returns its URL.
func (p *pipeline) startServer(handler http.Handler) (string, error) {
	listener, err := listenLoopback(anyPort)
	if err != nil {
		return "", err
	}
	p.serveInBackground(listener, handler)
	return "http://" + listener.Addr().String(), nil
}

// serveInBackground serves a handler until workersCtx is done.
func (p *pipeline) serveInBackground(listener net.Listener, handler http.Handler) {
	server := &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}
	p.workers.Go(func() { _ = server.Serve(listener) })
	context.AfterFunc(p.workersCtx, func() { server.Close() })
}

const (
	// anyPort lets the operating system choose a free port.
	anyPort = 0
	// portSearchRange is how many consecutive ports listenLoopback tries.
	portSearchRange = 100
)

// listenLoopback listens on 127.0.0.1, on the first free port from firstPort upwards. It falls back to any free port.
func listenLoopback(firstPort int) (net.Listener, error) {
	if firstPort > anyPort {
		lastPort := min(firstPort+portSearchRange-1, math.MaxUint16)
		for port := firstPort; port <= lastPort; port++ {
			if listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port))); err == nil {
				return listener, nil
			}
		}
	}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen on the loopback interface: %w", err)
	}
	return listener, nil
}
