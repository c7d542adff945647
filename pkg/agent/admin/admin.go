/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package admin serves the agent's own pages, beside the model's port.
package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"time"

	"go.uber.org/zap"
	"golang.org/x/net/netutil"

	"github.com/sidenote-dev/sidenote/pkg/agent/delivery"
)

// Status is an agent at one instant. /status has it as JSON, and /metrics reads it. It doesn't have the agent's
// attribute agentinstance: with that, any pod could send events in the agent's name.
type Status struct {
	Revision string `json:"revision"`
	// Ready says that the model's port answers, and Model is its address.
	Ready  bool           `json:"ready"`
	Model  string         `json:"model"`
	Events delivery.Stats `json:"events"`
	// Omitted has the events without their body, by the value of their attribute omitted.
	Omitted map[string]uint64 `json:"omitted"`
	// MemoryUsed and MemoryLimit are the bytes that events hold, and may hold.
	MemoryUsed  int64 `json:"memoryUsed"`
	MemoryLimit int64 `json:"memoryLimit"`
	// OpenRequests are under way. From RequestLimit on, no new connection is accepted.
	OpenRequests int64 `json:"openRequests"`
	RequestLimit int64 `json:"requestLimit"`
	// SettingsErrors counts documents and arguments that could not be used.
	SettingsErrors uint64 `json:"settingsErrors"`
}

const maxConnections = 64

// Serve serves /healthz, /readyz, /metrics and /status until ctx is done. Any pod can reach them, so
// connections, their time and the size of a request have bounds.
func Serve(ctx context.Context, listener net.Listener, state func() Status, log *zap.Logger) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if state := state(); !state.Ready {
			http.Error(w, "the model doesn't answer yet at "+state.Model, http.StatusServiceUnavailable)
		}
	})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		write(w, state())
	})
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(state()) // The client is gone.
	})
	server := &http.Server{
		Handler:  mux,
		ErrorLog: zap.NewStdLog(log.WithOptions(zap.IncreaseLevel(zap.ErrorLevel))),
		// Long, because an agent that is short of CPU time reads late.
		ReadTimeout:    10 * time.Second,
		WriteTimeout:   time.Minute,
		IdleTimeout:    time.Minute,
		MaxHeaderBytes: 16 << 10,
	}
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	if err := server.Serve(netutil.LimitListener(listener, maxConnections)); !errors.Is(err, http.ErrServerClosed) {
		log.Error("the admin port has failed", zap.Error(err))
	}
}
