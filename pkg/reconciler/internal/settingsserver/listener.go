/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package settingsserver

import (
	"context"
	"fmt"
	"net"
	"net/http"

	"github.com/valyala/fasthttp"
	"go.uber.org/zap"
	"knative.dev/pkg/logging"

	"github.com/sidenote-dev/sidenote/pkg/network/connlimit"
)

const (
	// maxConnections is the limit above which connections are evicted.
	maxConnections = 1000
	// maxPollsPerSource limits the concurrent polls from one IP address. Further ones wait. It is low enough that one
	// client cannot exhaust the API rate limit (confirmQPS) and make the polls of others time out.
	maxPollsPerSource = 16
)

func (s *Server) listenAndServe(ctx context.Context) error {
	// Each connection is closed after one response, so TCP keep-alive probes are not needed.
	listenConfig := net.ListenConfig{KeepAlive: -1}
	listener, err := listenConfig.Listen(ctx, "tcp", listenAddress)
	if err != nil {
		return err
	}
	return s.serve(ctx, listener)
}

// serve answers polls on listener until ctx is done, and then closes it.
func (s *Server) serve(ctx context.Context, listener net.Listener) error {
	logger := logging.FromContext(ctx).Desugar()
	// fasthttp logs every malformed or interrupted request, so any pod could flood the log.
	requestLogger, err := zap.NewStdLogAt(logger, zap.DebugLevel)
	if err != nil {
		return fmt.Errorf("create logger: %w", err)
	}

	// 10,000 agents send 1,000 polls per second. fasthttp serves them with two thirds of the CPU time of net/http. HTTP
	// keep-alive is disabled because the idle connections would use more memory than all informer caches together.
	server := &fasthttp.Server{
		Handler:               func(request *fasthttp.RequestCtx) { s.handleInTurn(ctx, request) },
		Logger:                requestLogger,
		GetOnly:               true,
		DisableKeepalive:      true,
		SecureErrorLogMessage: true,
		ReadTimeout:           ioTimeout,
		WriteTimeout:          ioTimeout,
		// Keep this well above maxConnections. At its own limit, fasthttp rejects all new connections, so one client
		// could lock out the others. The listener instead evicts connections to make room.
		Concurrency: 4 * maxConnections,
	}

	limited := connlimit.NewListener(listener, connlimit.Options{
		MaxConns: maxConnections,
		MaxTurns: maxPollsPerSource,
		Logger:   logger,
		OnDrop:   func() { s.dropped.Add(1) },
	})
	context.AfterFunc(ctx, func() { limited.Close() })
	return server.Serve(limited)
}

func (s *Server) handleInTurn(ctx context.Context, request *fasthttp.RequestCtx) {
	waitCtx, cancel := context.WithTimeout(context.Background(), ioTimeout)
	defer cancel()
	if !connlimit.Do(waitCtx, request.Conn(), func() { s.handlePoll(ctx, request) }) {
		request.SetStatusCode(http.StatusServiceUnavailable)
	}
}
