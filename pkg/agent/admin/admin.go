/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package admin serves the agent's health, metrics and status endpoints on the admin port.
package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/delivery"
	"github.com/sidenote-dev/sidenote/pkg/connlimit"
)

// Any pod can reach the admin port, so the server limits connections, their duration and the size of requests.
const (
	maxConnections = 64
	maxHeaderBytes = 16 << 10
	// readTimeout is generous because a CPU-throttled agent can be slow to read a request.
	readTimeout  = 10 * time.Second
	writeTimeout = time.Minute
	idleTimeout  = time.Minute
)

// Status is a snapshot of the agent's state. It is the JSON body of /status and the source of /metrics.
//
// It deliberately omits the instance ID (the agentinstance attribute), which would let any pod forge events from this
// agent.
type Status struct {
	// Revision is the Knative Revision of the pod, or empty.
	Revision string `json:"revision"`
	// Ready is true once the model server has accepted a connection and the agent has opened its proxy port.
	Ready bool `json:"ready"`
	// LacksCertificate is true while the agent is not ready because it has not yet found a valid certificate and key.
	LacksCertificate bool `json:"lacksCertificate,omitempty"`
	// Model is the address of the model server.
	Model string `json:"model"`
	// Events are the delivery statistics.
	Events delivery.Stats `json:"events"`
	// Omitted counts the events whose body was omitted, keyed by the value of their "omitted" attribute.
	Omitted map[string]uint64 `json:"omitted"`
	// OmittedAttributes counts the attributes that were omitted from events because they were invalid or too large.
	OmittedAttributes uint64 `json:"omittedAttributes"`
	// MemoryUsed is the memory reserved for events, in bytes.
	MemoryUsed int64 `json:"memoryUsed"`
	// MemoryLimit is the upper bound of MemoryUsed.
	MemoryLimit int64 `json:"memoryLimit"`
	// OpenRequests is the number of in-flight requests.
	OpenRequests int64 `json:"openRequests"`
	// RequestLimit is the number of in-flight requests at which the agent stops accepting connections.
	RequestLimit int64 `json:"requestLimit"`
	// SettingsErrors counts invalid arguments and invalid dynamic settings.
	SettingsErrors uint64 `json:"settingsErrors"`
	// DroppedConnections counts the connections that the admin port has closed at its limit. Serve sets it.
	DroppedConnections uint64 `json:"droppedConnections"`
}

// Serve serves /healthz, /readyz, /metrics and /status on listener until ctx is done. getStatus must be safe for
// concurrent use.
func Serve(ctx context.Context, listener net.Listener, getStatus func() Status, logger *zap.Logger) {
	var dropped atomic.Uint64
	getFullStatus := func() Status {
		status := getStatus()
		status.DroppedConnections = dropped.Load()
		return status
	}
	server := &http.Server{
		Handler:        newHandler(getFullStatus),
		ErrorLog:       zap.NewStdLog(logger.WithOptions(zap.IncreaseLevel(zap.ErrorLevel))),
		ConnState:      connlimit.ConnState,
		ReadTimeout:    readTimeout,
		WriteTimeout:   writeTimeout,
		IdleTimeout:    idleTimeout,
		MaxHeaderBytes: maxHeaderBytes,
	}
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()

	err := server.Serve(connlimit.NewListener(listener, connlimit.Options{
		MaxConns: maxConnections,
		Logger:   logger,
		OnDrop:   func() { dropped.Add(1) },
	}))
	if !errors.Is(err, http.ErrServerClosed) {
		logger.Error("admin server failed", zap.Error(err))
	}
}

func newHandler(getStatus func() Status) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		switch status := getStatus(); {
		case status.LacksCertificate:
			http.Error(w, "waiting for a valid certificate and key in --tls-dir", http.StatusServiceUnavailable)
		case !status.Ready:
			http.Error(w, "waiting for the model server at "+status.Model, http.StatusServiceUnavailable)
		}
	})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		writeMetrics(w, getStatus())
	})
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(getStatus()) // Fails only if the client has disconnected.
	})
	return mux
}
