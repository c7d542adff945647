/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
)

// waitAndStopProxy blocks until a shutdown is requested, and then until the in-flight requests have finished or were
// aborted. idleFor is how long the port stayed open after the last request. It returns an error if the proxy fails
// before the shutdown is requested.
func (a *Agent) waitAndStopProxy(ctx context.Context, serveErr <-chan error) (idleFor time.Duration, err error) {
	// StopServing cancels only the wait for requests, not the event delivery.
	serveCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	unregister := context.AfterFunc(a.servingStopped, cancel)
	defer unregister()

	select {
	case err := <-serveErr:
		return 0, fmt.Errorf("serve proxy port: %w", err)
	case <-ctx.Done():
	case <-a.draining:
		a.logger.Info("draining requests")
		if a.isModelInPod() {
			go a.proxy.AbortStalledClients(serveCtx, func() bool { return a.isModelPortRefused(serveCtx) })
		}
		idleFor = time.Since(a.serveLastRequests(serveCtx))
	}

	// Shutdown does not wait for WebSockets, but InFlight includes them.
	a.proxy.Shutdown(serveCtx)
	capture.PollUntil(serveCtx, func() bool { return a.proxy.InFlight() == 0 })
	return idleFor, nil
}

// PreStop signals that the pod is terminating, so that keep-alives are disabled. It returns immediately.
//
// A Service keeps routing an open connection to the same pod. Clients are connected to the sidecar, so their
// connections stay open when the model server stops, and each would fail a request. SIGTERM comes too late to prevent
// this: a native sidecar gets it only after the model server has exited.
func (a *Agent) PreStop() {
	// Behind queue-proxy, do nothing: it drains its own clients, and could not reconnect to another pod.
	if a.isBehindQueueProxy() {
		return
	}
	select {
	case a.preStopped <- struct{}{}:
	default:
	}
}

// watchPreStop disables keep-alives for preStopPeriod after each call of PreStop, until ctx is done.
func (a *Agent) watchPreStop(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.preStopped:
		}
		a.logger.Info("disabling keep-alives, so that clients reconnect to another pod")
		periodCtx, cancel := context.WithTimeout(ctx, preStopPeriod)
		a.proxy.DisableKeepAlives(periodCtx)
		cancel()
	}
}

// Drain starts a graceful shutdown and returns immediately. The agent keeps serving until requests stop arriving, then
// delivers the remaining events, and then Run returns.
func (a *Agent) Drain() {
	a.PreStop()
	a.drainOnce.Do(func() { close(a.draining) })
}

// StopServing is like Drain, but closes the port and aborts in-flight requests immediately. Unlike canceling the
// context of Run, it still lets the agent deliver the remaining events, including the aborted requests' events.
func (a *Agent) StopServing() {
	a.Drain()
	a.stopServing()
}

// serveLastRequests blocks for as long as a request may still be forwarded to the agent, or until ctx is done. It
// returns the start of the final period without requests.
func (a *Agent) serveLastRequests(ctx context.Context) (idleSince time.Time) {
	if a.config.Injected || a.config.ListensOnLoopback() {
		// A short wait is enough, because Knative's preStop hook has delayed SIGTERM until queue-proxy was drained.
		return a.waitForQuietPeriod(ctx, quietPeriod)
	}

	// Stop serving once the model server has exited, and leave the rest of the grace period for delivering events. That
	// may be only two seconds for a native sidecar, which gets SIGTERM after the model server's exit.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		a.waitForModelExit(ctx)
	}()

	// Keep serving until requests stop arriving. An agent that KServe injects lacks a preStop hook, so it can get
	// SIGTERM long before the model server does. The model server keeps the pod alive anyway.
	switch {
	case a.env.Pod.Revision != "":
		return a.waitForQuietPeriod(ctx, queueProxyQuietPeriod)
	case a.env.Pod.InKubernetes:
		return a.waitForQuietPeriod(ctx, podQuietPeriod)
	default:
		return a.waitForQuietPeriod(ctx, directQuietPeriod)
	}
}

func (a *Agent) isModelPortRefused(ctx context.Context) bool {
	return errors.Is(a.dial(ctx, a.config.Target), syscall.ECONNREFUSED)
}

// waitForModelExit blocks until the model server refuses a connection, or ctx is done.
func (a *Agent) waitForModelExit(ctx context.Context) {
	for !a.isModelPortRefused(ctx) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(modelCheckInterval):
		}
	}
}

// waitForQuietPeriod blocks until no request has been in flight for a whole period, or ctx is done. It returns the
// start of the final period without requests.
func (a *Agent) waitForQuietPeriod(ctx context.Context, period time.Duration) (idleSince time.Time) {
	idleSince = time.Now()
	lastTotal := a.proxy.TotalRequests()
	capture.PollUntil(ctx, func() bool {
		total := a.proxy.TotalRequests()
		if a.proxy.InFlight() > 0 || total != lastTotal {
			idleSince = time.Now()
			lastTotal = total
		}
		return time.Since(idleSince) >= period
	})
	return idleSince
}
