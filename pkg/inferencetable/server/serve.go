/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package server

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"time"

	"github.com/oklog/run"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/ingest"
	"github.com/sidenote-dev/sidenote/pkg/network/connlimit"
)

const (
	// maxConnections bounds the connections of each port. At the limit, a new connection evicts an existing one.
	maxConnections = 512
	// drainTimeout is how long a shutdown waits for the requests in flight, before the head is flushed.
	drainTimeout = 10 * time.Second
	// driftStartDelay postpones the first drift check, so that it neither slows recovery nor runs in a crash loop.
	driftStartDelay = time.Minute

	readHeaderTimeout = time.Minute
	readTimeout       = 5 * time.Minute
	// idleTimeout is longer than the idle timeout of Go's clients, so that no connection is closed while they send on it.
	idleTimeout = 2 * time.Minute
)

// The values of the metric label "port".
const (
	portEvents = "events"
	portUI     = "ui"
	portTeamUI = "team-ui"
)

func newDroppedConns(registry *prometheus.Registry) *prometheus.CounterVec {
	counter := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "sidenote_table_connections_dropped_total",
		Help: "Total number of connections that were closed because too many were open, by port: events, ui or team-ui.",
	}, []string{"port"})
	for _, port := range []string{portEvents, portUI, portTeamUI} {
		counter.WithLabelValues(port)
	}
	registry.MustRegister(counter)
	return counter
}

// Listeners are the ports of a table server.
type Listeners struct {
	// Events serves [Server.EventHandler].
	Events net.Listener
	// UI serves [Server.UIHandler] behind UIGuard.
	UI      net.Listener
	UIGuard access.Guard
	// TeamUI optionally serves the web UI for teams. It accepts only clients in TeamProxy, and UIGuard's host names.
	TeamUI    net.Listener
	TeamProxy netip.Prefix
	// TeamUserHeader optionally is the header in which TeamProxy names the user, for the audit log. A request
	// without it is refused.
	TeamUserHeader string
	// TeamURL is the URL under which users reach TeamUI. Its host is accepted too. It may be zero.
	TeamURL url.URL
	// PlainGroups means that the proxy sends the user's group names without encoding them. TeamsByGroup lists the teams
	// that each group grants, or "*" for all. See web.TeamOptions.
	PlainGroups  bool
	TeamsByGroup map[string][]string
}

// Serve runs the table until ctx is done or a port fails. It returns once no request is in flight, and the caller then
// calls [Server.Close].
func (s *Server) Serve(ctx context.Context, listeners Listeners) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	// Every goroutine in the group stops when ctx is done, and the first one that returns cancels ctx.
	var group run.Group
	add := func(actor func() error) { group.Add(actor, func(error) { stop() }) }

	add(func() error {
		s.Database.Run(s.budget.Background(ctx))
		return nil
	})
	add(func() error {
		s.Drift.Run(ctx, min(driftStartDelay, s.options.DriftInterval))
		return nil
	})
	// An event in flight is still stored after a shutdown begins, whereas a query is canceled.
	add(func() error {
		handler := connlimit.IdleDuringUpload(s.EventHandler())
		return s.servePort(ctx, context.WithoutCancel(ctx), portEvents, listeners.Events, handler)
	})
	add(func() error { return s.servePort(ctx, ctx, portUI, listeners.UI, s.UIHandler(listeners.UIGuard)) })
	if listeners.TeamUI != nil {
		if listeners.TeamUserHeader == "" {
			s.options.Logger.Warn("the audit log does not identify the users of the team UI: " +
				"let its proxy pass the user's name in a header, and set --team-user-header")
		}
		add(func() error { return s.servePort(ctx, ctx, portTeamUI, listeners.TeamUI, s.teamUIHandler(listeners)) })
	}
	return group.Run()
}

// servePort serves until ctx is done, and then drains the connections. Requests derive their context from requestCtx.
func (s *Server) servePort(
	ctx, requestCtx context.Context, port string, listener net.Listener, handler http.Handler,
) error {
	server := &http.Server{
		Handler:           handler,
		BaseContext:       func(net.Listener) context.Context { return requestCtx },
		ConnContext:       connlimit.ConnContext,
		ConnState:         connlimit.ConnState,
		ReadHeaderTimeout: readHeaderTimeout,
		ReadTimeout:       readTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    ingest.MaxHeaderBytes,
	}
	// Close aborts requests that outlast drainTimeout. Their senders get no acknowledgement, so they retry.
	defer server.Close()

	s.options.Logger.Info("listening", zap.Stringer("address", listener.Addr()))
	limited := connlimit.NewListener(listener, connlimit.Options{
		MaxConns: maxConnections,
		Logger:   s.options.Logger,
		OnDrop:   s.droppedConns.WithLabelValues(port).Inc,
	})
	failure := make(chan error, 1)
	go func() { failure <- server.Serve(limited) }()
	select {
	case err := <-failure:
		return fmt.Errorf("serve on %s: %w", listener.Addr(), err)
	case <-ctx.Done():
	}

	drainCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drainTimeout)
	defer cancel()
	if err := server.Shutdown(drainCtx); err != nil {
		s.options.Logger.Warn("closing connections that did not drain in time", zap.Stringer("address", listener.Addr()))
	}
	return nil
}
