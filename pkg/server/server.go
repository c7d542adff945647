/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package server assembles the table server from its parts, for "sidenote table" and "sidenote dev":
//
//	event port -> ingest -> db -> otlp
//	                        ^
//	UI port -> access -> api, web
//
// The monitors of the audit and of drift read the db in the background.
package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/analysis/drift/monitor"
	"github.com/sidenote-dev/sidenote/pkg/server/access"
	"github.com/sidenote-dev/sidenote/pkg/server/api"
	"github.com/sidenote-dev/sidenote/pkg/server/ingest"
	"github.com/sidenote-dev/sidenote/pkg/server/internal/replaycache"
	"github.com/sidenote-dev/sidenote/pkg/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/server/otlp"
	"github.com/sidenote-dev/sidenote/pkg/storage/audit"
	"github.com/sidenote-dev/sidenote/pkg/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/storage/seal"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// maxReplayBytes is the memory for the results of all replays. The pod in config/table has a limit of 1 GiB.
const maxReplayBytes = 64 << 20

// Options configures a Server. Only DB.Dir is required.
type Options struct {
	// DB configures the storage. Open sets its hooks, its logger and its registerer.
	DB db.Options
	// Redact lists the JSON fields whose values are redacted before anything is written.
	Redact []string
	// Authenticator, or else Routes, restricts who may send the events of which namespaces. Both are optional.
	Authenticator *ingest.Authenticator
	Routes        *ingest.Routes
	// OTLPEndpoint is the URL that receives a span for each exchange, or empty.
	OTLPEndpoint string
	// OTLPContent adds inputs and outputs to the spans.
	OTLPContent bool
	// VerifyInterval is how often the files are compared with the seals. If it is 0, that happens only on request.
	VerifyInterval time.Duration
	// PreviousKeys have signed seals of this table before the current key.
	PreviousKeys []*seal.PublicKey
	// DriftInterval is how often the models are checked for drift. If it is 0, they are not.
	DriftInterval time.Duration
	// DriftSink optionally receives an event for each feature that starts to drift.
	DriftSink monitor.Sink
	Logger    *zap.Logger
}

// Server is an open inference table with its HTTP handlers. Call [Server.Serve] to run it on ports of its own.
type Server struct {
	DB     *db.DB
	Ingest *ingest.Handler
	// Audit verifies the table. Like DB, it needs a call of Run, which Serve makes.
	Audit *audit.Monitor
	// Drift checks the models for drift. It needs a call of Run too.
	Drift *monitor.Monitor
	// Metrics has the sidenote_table_* metrics of all parts.
	Metrics *prometheus.Registry

	options Options
	feed    api.Feed
	replays *replaycache.Cache
	// erasures counts the erasures that have ended.
	erasures atomic.Uint64
	// exporter is nil without an OTLP endpoint.
	exporter *otlp.Exporter
	// droppedConns has the label port.
	droppedConns *prometheus.CounterVec
}

// Open opens or creates a table. It does not contact the bucket.
func Open(options Options) (*Server, error) {
	if options.Logger == nil {
		options.Logger = zap.NewNop()
	}
	s := &Server{Metrics: prometheus.NewRegistry(), options: options}
	s.droppedConns = newDroppedConns(s.Metrics)

	pipeline, err := ingest.NewPipeline(ingest.PipelineOptions{Redact: options.Redact, TeamBy: options.DB.TeamBy})
	if err != nil {
		return nil, err
	}

	s.replays = replaycache.New(maxReplayBytes, pipeline.PrepareReplayResult)

	storage := options.DB
	storage.FinalizeRow = pipeline.FinalizeRow
	storage.OnErase = s.dropDerivedData
	storage.Logger = options.Logger
	storage.Registerer = s.Metrics
	storage.OnCommit = s.publishRow
	if options.OTLPEndpoint != "" {
		s.exporter, err = otlp.New(otlp.Options{
			Endpoint:       options.OTLPEndpoint,
			IncludeContent: options.OTLPContent,
			Logger:         options.Logger,
			Registerer:     s.Metrics,
		})
		if err != nil {
			return nil, err
		}
	}

	s.DB, err = db.Open(storage)
	if err != nil {
		s.closeExporter()
		return nil, fmt.Errorf("open the table in %s: %w", storage.Dir, err)
	}
	s.Ingest = ingest.NewHandler(ingest.Options{
		Appender:      s.DB,
		Pipeline:      pipeline,
		Authenticator: options.Authenticator,
		Routes:        options.Routes,
		Now:           storage.Now,
		LatestTime:    s.DB.LatestTime,
		Logger:        options.Logger,
		Registerer:    s.Metrics,
	})
	s.Audit = audit.NewMonitor(audit.MonitorOptions{
		Prepare:    s.auditOptions,
		Interval:   options.VerifyInterval,
		Logger:     options.Logger,
		Registerer: s.Metrics,
	})
	s.Drift = monitor.New(s.driftOptions())
	return s, nil
}

func (s *Server) publishRow(x *table.Exchange) {
	if s.exporter != nil {
		s.exporter.Export(x)
	}
	s.feed.Publish(x)
}

// dropDerivedData drops the replays and the undelivered drift events, which can quote erased rows.
func (s *Server) dropDerivedData() {
	s.replays.Clear()
	s.erasures.Add(1)
}

func (s *Server) driftOptions() monitor.Options {
	storage := s.options.DB
	options := monitor.Options{
		Querier:    s.DB,
		Erasures:   s.erasures.Load,
		TeamBy:     storage.TeamBy,
		Interval:   s.options.DriftInterval,
		Sink:       s.options.DriftSink,
		Now:        storage.Now,
		Logger:     s.options.Logger,
		Registerer: s.Metrics,
	}
	// Servers that share a catalog read each other's files, but not each other's heads. So one of them checks all
	// models, up to the time that all have flushed.
	if storage.Servers > 1 {
		options.Lag = cmp.Or(storage.FlushInterval, db.DefaultFlushInterval)
	}
	if storage.Shard > 0 {
		options.Interval = 0
	}
	return options
}

// auditOptions adds what the volume knows to what the bucket says: the last seal, and which ones are unfinished.
func (s *Server) auditOptions() audit.Options {
	options := audit.Options{
		Buckets:      []objstore.Bucket{s.DB.Bucket()},
		Keys:         append([]*seal.PublicKey{s.DB.PublicKey()}, s.options.PreviousKeys...),
		IsShared:     s.options.DB.Servers > 1,
		IsUnfinished: s.DB.IsUnfinished,
		Now:          s.options.DB.Now,
	}
	if last := s.DB.LastSeal(); last.Sequence > 0 {
		options.ExpectedSeals = []seal.Hash{last.Hash}
	} else {
		options.AllowEmpty = true
	}
	return options
}

// Close flushes the head, and closes the table. No handler may be in use any more.
func (s *Server) Close() error {
	defer s.closeExporter()
	return s.DB.Close()
}

func (s *Server) closeExporter() {
	if s.exporter != nil {
		s.exporter.Close()
	}
}

// SpanStats counts the spans so far. It is zero without an OTLP endpoint.
func (s *Server) SpanStats() otlp.Stats {
	if s.exporter == nil {
		return otlp.Stats{}
	}
	return s.exporter.Stats()
}

// EventHandler serves GET /healthz and GET /metrics, and takes all other requests for events.
func (s *Server) EventHandler() http.Handler {
	runtimeMetrics := prometheus.NewRegistry()
	runtimeMetrics.MustRegister(collectors.NewGoCollector())
	runtimeMetrics.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))

	mux := http.NewServeMux()
	mux.Handle("/", s.Ingest)
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.Handle("GET /metrics", promhttp.HandlerFor(prometheus.Gatherers{s.Metrics, runtimeMetrics}, promhttp.HandlerOpts{}))
	return mux
}

// UIHandler serves the operator's web UI and the API behind a guard.
func (s *Server) UIHandler(guard access.Guard) http.Handler {
	mux := http.NewServeMux()
	mux.Handle(api.Prefix+"/", api.NewServer(s.DB, s.replays, s.options.Logger).WithFeed(&s.feed))
	mux.Handle("/", web.New(web.Options{
		Store:         s.DB,
		Replays:       s.replays,
		Verifier:      s.Audit,
		TeamBy:        s.options.DB.TeamBy,
		AllowLoopback: guard.Token != "",
		Now:           s.options.DB.Now,
		Logger:        s.options.Logger,
	}))
	return guard.Wrap(mux)
}

// teamUIHandler serves the read-only web UI for teams, to an authenticating proxy.
func (s *Server) teamUIHandler(listeners Listeners) http.Handler {
	return web.NewForTeams(s.DB, web.TeamOptions{
		TeamBy:      s.options.DB.TeamBy,
		Proxy:       listeners.TeamProxy,
		Hosts:       listeners.UIGuard.Hosts,
		PlainGroups: listeners.PlainGroups,
		Now:         s.options.DB.Now,
		Logger:      s.options.Logger,
	})
}

// checkOwnership fails only if the bucket belongs to another table. One that is unavailable will come back, and until
// then the head takes the events.
func (s *Server) checkOwnership(ctx context.Context) error {
	err := s.DB.AcquireOwnership(ctx)
	if errors.Is(err, db.ErrOwned) {
		return err
	}
	if err != nil && ctx.Err() == nil {
		s.options.Logger.Warn("cannot reach the bucket; rows stay in the head until it is available", zap.Error(err))
	}
	return nil
}
