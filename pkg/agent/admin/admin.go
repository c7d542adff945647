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

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/delivery"
	"github.com/sidenote-dev/sidenote/pkg/network/connlimit"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// Any pod can reach the admin port, so the server limits connections, their duration and the size of requests.
const (
	maxConnections = 64
	maxHeaderBytes = 16 << 10
	// readTimeout limits the time to read a request. It is generous because the agent may be CPU-throttled.
	readTimeout  = 10 * time.Second
	writeTimeout = time.Minute
	idleTimeout  = time.Minute
)

// EventStats counts the events of an agent. The agent's report events and its last log line have the same fields.
type EventStats = delivery.Stats

// RuleCounts has a count for each rule, by its type and its name. The names come from the settings, never from a body.
type RuleCounts map[redaction.RuleType]map[string]uint64

// Status is a snapshot of the agent's state. It is the JSON body of /status and the source of /metrics.
//
// Any pod can read the status, so it omits the instance ID (the agentinstance attribute), which would allow forging
// this sidecar's events. It also contains no part of the sink's URL or responses, and no attribute values.
type Status struct {
	// Time is when the snapshot was taken, by the same clock as the other times.
	Time time.Time `json:"time,omitzero"`
	// Revision is the Knative Revision of the pod, or empty.
	Revision string `json:"revision"`
	// Ready is true once the model server has accepted a connection and the agent has opened its proxy port. Unlike
	// /readyz, the field stays true if the model server exits later.
	Ready bool `json:"ready"`
	// LacksCertificate is true while the agent is not ready because it has not yet found a valid certificate and key.
	LacksCertificate bool `json:"lacksCertificate,omitempty"`
	// Model is the address of the model server.
	Model string `json:"model"`
	// Events are the delivery statistics.
	Events EventStats `json:"events"`
	// Unbuilt describes the events that wait for the first settings, or to be built and redacted. They have no sequence
	// number yet, so Events does not include them.
	Unbuilt UnbuiltEvents `json:"unbuilt,omitzero"`
	// Backlog is the event.Backlog* cause while exchanges are shed or events have waited for a minute, or else empty.
	Backlog string `json:"backlog,omitempty"`
	// Reports counts the agent's own report events. They are included in Events, whose other events come from requests.
	Reports uint64 `json:"reports"`
	// Sink holds the last delivery and the last delivery error.
	Sink delivery.SinkStatus `json:"sink"`
	// Settings summarizes the settings in effect.
	Settings SettingsStatus `json:"settings"`
	// Omitted counts the events whose body was omitted, keyed by the value of their "omitted" attribute.
	Omitted map[string]uint64 `json:"omitted"`
	// OmittedAttributes counts the attributes that were omitted from events because they were invalid or too large.
	OmittedAttributes uint64 `json:"omittedAttributes"`
	// KeptExchanges counts the unsampled exchanges that a condition of sampling.always has kept.
	KeptExchanges uint64 `json:"keptExchanges,omitempty"`
	// Redacted counts the events that each current rule for redaction has changed.
	Redacted RuleCounts `json:"redacted,omitempty"`
	// Unsplit counts the connections and gRPC calls whose messages were not logged one by one, keyed by the value of
	// the "unsplit" attribute.
	Unsplit map[string]uint64 `json:"unsplit"`
	// Shedding is true while the agent skips logging some exchanges, because its memory or spool is nearly full.
	Shedding bool `json:"shedding,omitempty"`
	// LastLoss is when the latest event was lost.
	LastLoss time.Time `json:"lastLoss,omitzero"`
	// SpoolFailing is true if an attempt to open or write to the spool has failed in the last few seconds.
	SpoolFailing bool `json:"spoolFailing,omitempty"`
	// MemoryUsed is the memory reserved for events, in bytes.
	MemoryUsed int64 `json:"memoryUsed"`
	// MemoryLimit is the upper bound of MemoryUsed.
	MemoryLimit int64 `json:"memoryLimit"`
	// OpenRequests is the number of in-flight requests.
	OpenRequests int64 `json:"openRequests"`
	// RequestLimit is the number of in-flight requests at which further HTTP/1 requests wait.
	RequestLimit int64 `json:"requestLimit"`
	// DelayedRequests counts the requests that have had to wait because of RequestLimit.
	DelayedRequests uint64 `json:"delayedRequests"`
	// RefusedDials counts the connections that the model server has refused after it had accepted one.
	RefusedDials uint64 `json:"refusedDials,omitempty"`
	// DroppedHTTP2Connections counts the HTTP/2 connections of clients that the agent has closed, by reason.
	DroppedHTTP2Connections map[string]uint64 `json:"droppedHTTP2Connections,omitempty"`
	// SettingsErrors counts invalid arguments and invalid dynamic settings.
	SettingsErrors uint64 `json:"settingsErrors"`
	// DroppedConnections counts the admin port's connections that were closed because too many were open. Serve sets it.
	DroppedConnections uint64 `json:"droppedConnections"`
}

// Pending returns the number of events that wait, for whatever cause.
func (s Status) Pending() uint64 {
	return s.Events.Pending + s.Unbuilt.Count
}

// UnbuiltEvents describes the events that have yet to be built.
type UnbuiltEvents struct {
	Count         uint64  `json:"count"`
	OldestSeconds float64 `json:"oldestSeconds"`
}

// SettingsSource is where the settings in effect come from.
type SettingsSource string

// Values of SettingsSource.
const (
	SourceArguments SettingsSource = "arguments"
	SourceDynamic   SettingsSource = "dynamic"
)

// SettingsStatus summarizes the settings in effect, and the polls for them.
type SettingsStatus struct {
	Source SettingsSource `json:"source"`
	// AppliedAt is when these settings took effect.
	AppliedAt time.Time `json:"appliedAt,omitzero"`
	// Off, Mode, Payload and Profile repeat the fields of agentconfig.Settings, with defaults applied.
	Off     bool                `json:"off"`
	Mode    agentconfig.Mode    `json:"mode"`
	Payload agentconfig.Payload `json:"payload"`
	Profile agentconfig.Profile `json:"profile"`
	// AllowsOptOut is true if the settings name a payloadOptOutHeader.
	AllowsOptOut bool `json:"allowsOptOut,omitempty"`
	// Redacts is true if the settings have any rule in redact.
	Redacts bool `json:"redacts,omitempty"`
	// LacksPseudonymKey is true if redact.pseudonyms drops its attributes, because there is no usable key.
	LacksPseudonymKey bool `json:"lacksPseudonymKey,omitempty"`
	// Metadata names the attributes that have fixed values, and RequestAttributes those from headers and fields.
	Metadata          []string `json:"metadata,omitempty"`
	RequestAttributes []string `json:"requestAttributes,omitempty"`
	// UnknownFields describes the fields that the agent does not know. In hand-written settings, they turn off bodies.
	// In the settings of a controller, which may be newer than the agent, only one under redact does, and Payload is
	// then one for which LacksRules is true.
	UnknownFields []string `json:"unknownFields,omitempty"`

	// Polling is true if the agent polls for dynamic settings.
	Polling bool `json:"polling"`
	// PollsFile is true if the agent polls a file, and not a controller.
	PollsFile bool `json:"pollsFile,omitempty"`
	// Waiting is true while the events of a new pod wait for its first settings. WaitingSeconds is since when.
	Waiting        bool    `json:"waiting,omitempty"`
	WaitingSeconds float64 `json:"waitingSeconds,omitempty"`
	// Polls holds the last successful and the last failed poll.
	Polls egress.History `json:"polls,omitzero"`
	// Invalid is true while the agent ignores the latest dynamic settings because they are invalid.
	Invalid bool `json:"invalid,omitempty"`
}

// failedPolls counts the polls that have failed in a row. A file that has never existed does not count, because the
// ConfigMap of an LLMInferenceService is optional.
func (s SettingsStatus) failedPolls() uint64 {
	hasNeverExisted := s.Polls.LastSuccess.IsZero() && s.Polls.LastError.Status == http.StatusNotFound
	if s.PollsFile && hasNeverExisted {
		return 0
	}
	return s.Polls.ConsecutiveErrors
}

// Sidecar is what the admin port reports on and controls. Its methods must be safe for concurrent use.
type Sidecar interface {
	Status() Status
	// CheckReady returns why a request would fail at the moment, or nil. Any pod can read the error.
	CheckReady() error
	// PreStop signals that the pod is terminating. Any pod can request /prestop, so the call must be harmless in a
	// running pod.
	PreStop()
}

// Serve serves /healthz, /readyz, /metrics, /status and /prestop on listener until ctx is done.
func Serve(ctx context.Context, listener net.Listener, sidecar Sidecar, logger *zap.Logger) {
	serve(ctx, listener, sidecar.Status, logger, func(getStatus func() Status) http.Handler {
		return newHandler(sidecar, getStatus)
	})
}

// ServeStatus is like Serve, but serves only /status. queue-proxy uses it, and serves its own probes and metrics.
func ServeStatus(ctx context.Context, listener net.Listener, getStatus func() Status, logger *zap.Logger) {
	serve(ctx, listener, getStatus, logger, func(getStatus func() Status) http.Handler {
		return newStatusMux(getStatus)
	})
}

func serve(
	ctx context.Context,
	listener net.Listener,
	getStatus func() Status,
	logger *zap.Logger,
	buildHandler func(getStatus func() Status) http.Handler,
) {
	var dropped atomic.Uint64
	getFullStatus := func() Status {
		status := getStatus()
		status.DroppedConnections = dropped.Load()
		return status
	}
	server := &http.Server{
		Handler:        buildHandler(getFullStatus),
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

func newHandler(sidecar Sidecar, getStatus func() Status) http.Handler {
	mux := newStatusMux(getStatus)
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := sidecar.CheckReady(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	// A lifecycle hook can only send a GET.
	mux.HandleFunc("GET /prestop", func(http.ResponseWriter, *http.Request) { sidecar.PreStop() })
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		writeMetrics(w, getStatus())
	})
	return mux
}

func newStatusMux(getStatus func() Status) *http.ServeMux {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(getStatus()) // Fails only if the client has disconnected.
	})
	return mux
}
