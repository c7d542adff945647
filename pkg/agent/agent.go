/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package agent is a proxy in front of a model that sends every request and response as a CloudEvent. A
// prediction goes through its packages once: proxy, exchange, event, delivery. The last three are in capture.
package agent

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"net"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/agent/proxy"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

const (
	// quiet is how long a draining agent waits for another request: queue-proxy may still send one. Without
	// queue-proxy, clients go on until they have heard that the pod ends.
	quiet            = 500 * time.Millisecond
	quietWithClients = 5 * time.Second
	// sayAfter is how long an agent waits for the model before it says so.
	sayAfter = 3 * time.Second
)

// Environment is what an agent gets from its process.
type Environment struct {
	Logger *zap.Logger
	// Revision is the Knative Revision of the pod, or empty.
	Revision string
	// MaxOpenFiles is how many files and connections the process may have open. 0 is no bound.
	MaxOpenFiles int
	// Service is the Knative Service of the pod, as namespace/name, or as name if the namespace is unknown. Only an agent with
	// a SettingsURL needs it.
	Service string
	// PollInterval replaces the time between two questions for the settings.
	PollInterval time.Duration
	// DrainTimeout overrides how long a draining agent keeps delivering its remaining events.
	DrainTimeout time.Duration
	// Listener and AdminListener replace the ports of the configuration.
	Listener, AdminListener net.Listener
}

// Agent is one agent. It runs once.
type Agent struct {
	config      agentconfig.Config
	environment Environment
	logger      *zap.Logger
	capture     *capture.Capture
	proxy       *proxy.Proxy

	// ready says that the model's port answers.
	ready    atomic.Bool
	draining chan struct{}
	drain    sync.Once
	// servingStopped is canceled by StopServing.
	servingStopped context.Context
	stopServing    context.CancelFunc
}

// New returns an agent that does nothing yet. Problems are those of its arguments: the agent runs
// nevertheless.
func New(config agentconfig.Config, problems []error, environment Environment) *Agent {
	files := cmp.Or(environment.MaxOpenFiles, math.MaxInt)
	events := capture.New(config, problems, capture.Environment{
		Logger: environment.Logger, Revision: environment.Revision, Service: environment.Service,
		MaxConnsPerSink: max(files/16, 1), PollInterval: environment.PollInterval,
		DrainTimeout: environment.DrainTimeout,
	})
	servingStopped, stopServing := context.WithCancel(context.Background())
	return &Agent{
		config: config, environment: environment, logger: environment.Logger, capture: events,
		proxy:    proxy.New(config.Target, events.Transport, maxOpen(events.Status().MemoryLimit, files), files/2, environment.Logger),
		draining: make(chan struct{}),

		servingStopped: servingStopped,
		stopServing:    stopServing,
	}
}

const (
	// openBytes is what an open request takes beside the memory for events, and restBytes what the agent
	// takes without any.
	openBytes = 80 << 10
	restBytes = 16 << 20
	leastOpen = 64
	mostOpen  = 10_000
)

// maxOpen returns how many requests may be open at a time: as many as the process has memory for by
// GOMEMLIMIT. A quarter of the files is for connections to the model. Clients and sinks have their own parts
// (New), so that the model's are always there.
func maxOpen(bufferBytes int64, files int) int {
	most := int64(mostOpen)
	if limit := debug.SetMemoryLimit(-1); limit != math.MaxInt64 { // It only asks.
		most = min(max((limit-bufferBytes-restBytes)/openBytes, leastOpen), most)
	}
	return int(min(most, int64(files/4)))
}

// Run serves the model until ctx is done, which ends everything at once, or until Drain has let it end. An
// error means that a port can't be opened.
func (a *Agent) Run(ctx context.Context) error {
	adminListener, err := listen(a.environment.AdminListener, "", a.config.AdminPort)
	if err != nil {
		return err
	}
	// Both outlive ctx: they take what the proxy leaves.
	var behind sync.WaitGroup
	defer behind.Wait()
	pages, endPages := context.WithCancel(context.WithoutCancel(ctx))
	defer endPages()
	behind.Go(func() { admin.Serve(pages, adminListener, a.Status, a.logger) })
	events, endEvents := context.WithCancel(context.WithoutCancel(ctx))
	defer endEvents()
	behind.Go(func() { a.capture.Run(events) })

	if !a.awaitModel(ctx) {
		return nil
	}
	// The arguments may be older than a wish to send no bodies.
	<-a.capture.SettingsSynced()
	listener, err := listen(a.environment.Listener, a.config.Listen, a.config.Port)
	if err != nil {
		return err
	}
	if a.config.TLSDir != "" {
		protocols := []string{"http/1.1"}
		if a.config.Target.Scheme == "https" { // Without TLS, the model can't say whether it speaks HTTP/2.
			protocols = []string{"h2", "http/1.1"}
		}
		listener = tls.NewListener(listener, &tls.Config{GetCertificate: a.certificate, NextProtos: protocols})
	}
	a.ready.Store(true)
	served := make(chan error, 1)
	go func() { served <- a.proxy.Serve(listener) }()
	a.logger.Info("agent serves", zap.Stringer("address", listener.Addr()), zap.Stringer("admin", adminListener.Addr()), zap.String("agentinstance", a.capture.InstanceID()))

	// serveCtx bounds the wait for requests. Event delivery is bounded by ctx only.
	serveCtx, cancelServe := context.WithCancel(ctx)
	defer cancelServe()
	defer context.AfterFunc(a.servingStopped, cancelServe)()

	select {
	case err := <-served:
		return fmt.Errorf("serving the model: %w", err)
	case <-ctx.Done():
	case <-a.draining:
		a.logger.Info("agent drains")
		a.awaitQuiet(serveCtx)
	}
	a.proxy.Shutdown(serveCtx)
	capture.PollUntil(serveCtx, func() bool { return a.proxy.InFlight() == 0 })
	defer context.AfterFunc(ctx, endEvents)()
	a.capture.Drain()
	return nil
}

// Drain has the agent end when no request is open and the events are delivered. Until then it serves.
func (a *Agent) Drain() { a.drain.Do(func() { close(a.draining) }) }

// StopServing is like Drain, but closes the port and aborts in-flight requests immediately. Unlike canceling the
// context of Run, it still lets the agent deliver the remaining events, including those of the aborted requests.
func (a *Agent) StopServing() {
	a.Drain()
	a.stopServing()
}

func listen(given net.Listener, address string, port int) (net.Listener, error) {
	if given != nil {
		return given, nil
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(address, strconv.Itoa(port)))
	if err != nil {
		return nil, fmt.Errorf("opening port %d: %w", port, err)
	}
	return listener, nil
}

// certificate reads the files for each connection, because they may have changed. This takes less time than the
// handshake.
func (a *Agent) certificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	pair, err := tls.LoadX509KeyPair(filepath.Join(a.config.TLSDir, "tls.crt"), filepath.Join(a.config.TLSDir, "tls.key"))
	if err != nil {
		a.logger.Error("no client can connect: the certificate can't be read", zap.Error(err))
	}
	return &pair, err
}

// awaitModel waits until the model's port answers, or until the agent is to end. A probe of the agent's port fails
// until then.
func (a *Agent) awaitModel(ctx context.Context) bool {
	address := a.config.Target.Host
	if a.config.Target.Port() == "" {
		address = net.JoinHostPort(a.config.Target.Hostname(), map[string]string{"http": "80", "https": "443"}[a.config.Target.Scheme])
	}
	log := time.AfterFunc(sayAfter, func() {
		a.logger.Info("the agent waits for the model, and opens its own port when the model's answers", zap.String("model", address))
	})
	defer log.Stop()
	dialer := net.Dialer{Timeout: time.Second}
	return capture.PollUntil(ctx, func() bool {
		select {
		case <-a.draining:
			return true
		default:
		}
		connection, err := dialer.DialContext(ctx, "tcp", address)
		if err != nil {
			return false
		}
		connection.Close()
		return true
	})
}

// awaitQuiet waits until no request has been open for a moment.
func (a *Agent) awaitQuiet(ctx context.Context) {
	quiet := quiet
	if a.config.Listen == "" {
		quiet = quietWithClients
	}
	since, begun := time.Now(), a.proxy.TotalRequests()
	capture.PollUntil(ctx, func() bool {
		if now := a.proxy.TotalRequests(); a.proxy.InFlight() > 0 || now != begun {
			since, begun = time.Now(), now
		}
		return time.Since(since) >= quiet
	})
}

// Status returns what became of the requests and events.
func (a *Agent) Status() admin.Status {
	state := a.capture.Status()
	state.Ready, state.Model = a.ready.Load(), a.config.Target.Host
	state.OpenRequests, state.RequestLimit = int64(a.proxy.InFlight()), int64(a.proxy.MaxInFlight())
	return state
}
