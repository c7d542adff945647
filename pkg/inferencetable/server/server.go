/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package server is the table server, for "sidenote table" and "sidenote dev". It works with any [Database], and package
// embedded assembles it with the default one:
//
//	event port -> ingest -> database -> modelmetrics, otlp, exchangeevent
//	                        ^
//	UI port -> access -> api, web
//
// The drift monitor reads the database in the background.
package server

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/netip"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift/monitor"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/access"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/exchangeevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/ingest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/readlog"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/replaycache"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/modelmetrics"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/otlp"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/redact"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/sink"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/wholetable"
)

// DefaultMemoryLimit is the GOMEMLIMIT that a server assumes if none is set. It fits a container of 1 GiB.
const DefaultMemoryLimit = 800 << 20

// maxReplayBytes is the memory for the results of all replays. The pod in config/table has a limit of 1 GiB.
const maxReplayBytes = 64 << 20

// Database stores and queries the rows of a [Server].
type Database interface {
	wholetable.Erasable
	table.Appender
	// LatestTime returns the last wall clock time that the database recorded, possibly before a restart, or zero for a
	// new table. It ignores a suspicious backward jump of the clock.
	LatestTime() time.Time
	// CheckSpace returns an error while the database refuses events because its volume is full. The message begins with
	// "volume is full", and gives the remedy.
	CheckSpace() error
	// HasRoomForLargeBody is as in [ingest.Options].
	HasRoomForLargeBody(bodyBytes int64) bool
	// Run does the database's background work until ctx is done.
	Run(ctx context.Context)
	// Close flushes the rows, and releases the database. Run must have returned.
	Close() error
}

// DatabaseOptions is what a Server gives to its [Database].
type DatabaseOptions struct {
	// FinalizeRow completes a row's redaction. The database must call it before writing each row, once the request and
	// the response are joined, or the wait for one of them has expired.
	FinalizeRow func(*table.Exchange)
	// OnCommit must be called once for each new row, after it is durable. Calls may be concurrent.
	OnCommit func(*table.Exchange)
	// OnErase must be called after each erasure, even a failed one, once queries no longer return the erased rows.
	OnErase func()
	// Budget provides the memory for the caches of the database.
	Budget     *membudget.Budget
	Logger     *zap.Logger
	Registerer prometheus.Registerer
}

// Options configures a Server. All fields are optional.
type Options struct {
	// TeamBy is the metadata attribute whose values are teams. If it is empty, each namespace is a team.
	TeamBy string
	// Redact says what is redacted before anything is written, besides credentials.
	Redact redact.Options
	// Authenticator and Routes restrict who may send each namespace's events. Routes applies only if Authenticator is nil.
	Authenticator *ingest.Authenticator
	Routes        *ingest.Routes
	// OTLPEndpoint is the URL that receives a span for each exchange.
	OTLPEndpoint string
	// OTLPContent adds inputs and outputs to the spans.
	OTLPContent bool
	// Prices is the price list from which the cost of requests is calculated.
	Prices *usage.Prices
	// Notice is shown at the top of each page of the operator's UI.
	Notice string
	// DriftInterval is how often the models are checked for drift. If it is 0, they are not.
	DriftInterval time.Duration
	// DriftLag is how long it can take until the database's queries see a row.
	DriftLag time.Duration
	// Sink receives an event for each feature that starts to drift.
	Sink sink.Sink
	// ExchangeEvents also sends an event for each new row. It requires a Sink.
	ExchangeEvents bool
	// ReadLog receives the audit log, as lines of JSON.
	ReadLog io.Writer
	Now     func() time.Time
	Logger  *zap.Logger
}

// Server is an open inference table with its HTTP handlers. Call [Server.Serve] to run it on ports of its own.
type Server struct {
	// Database stores the rows. Serve calls its Run method; callers that do not use Serve must do so themselves.
	Database Database
	Ingest   *ingest.Handler
	// Drift checks the models for drift. Serve calls its Run method.
	Drift *monitor.Monitor
	// Metrics is the registry of all sidenote_table_* metrics.
	Metrics *prometheus.Registry

	options Options
	budget  *membudget.Budget
	feed    api.Feed
	reads   *readlog.Log
	replays *replaycache.Cache
	models  *modelmetrics.Collector
	// erasures counts the erasures that have ended.
	erasures atomic.Uint64
	// exporter sends a span for each row. It is nil without an OTLP endpoint.
	exporter *otlp.Exporter
	// publisher sends an event for each row. It is nil unless Options.ExchangeEvents is set.
	publisher    *exchangeevent.Publisher
	droppedConns *prometheus.CounterVec
}

// Open validates the options, then calls openDatabase, and returns a server for that database.
func Open(options Options, openDatabase func(DatabaseOptions) (Database, error)) (*Server, error) {
	options.Logger = cmp.Or(options.Logger, zap.NewNop())
	if options.Now == nil {
		options.Now = time.Now
	}
	s := &Server{Metrics: prometheus.NewRegistry(), options: options, reads: readlog.New(cmp.Or(options.ReadLog, io.Discard))}
	s.droppedConns = newDroppedConns(s.Metrics)
	s.budget = membudget.New(budgetBytes(), s.Metrics)
	s.models = modelmetrics.NewCollector(options.TeamBy, options.Now)
	s.Metrics.MustRegister(s.models)

	pipeline, err := ingest.NewPipeline(ingest.PipelineOptions{Redact: options.Redact, TeamBy: options.TeamBy})
	if err != nil {
		return nil, err
	}
	if options.Redact.IsEnabled() {
		// Log only the number of patterns, because a pattern may contain the sensitive value that it matches.
		options.Logger.Info("redacting", zap.Strings("names", options.Redact.Names),
			zap.Strings("values", options.Redact.Values), zap.Int("patterns", len(options.Redact.Patterns)))
	}
	s.replays = replaycache.New(maxReplayBytes, pipeline.PrepareReplayResult)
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
	if options.ExchangeEvents {
		s.publisher = exchangeevent.New(exchangeevent.Options{
			Sink:       options.Sink,
			TeamBy:     options.TeamBy,
			Erasures:   s.erasures.Load,
			Logger:     options.Logger,
			Registerer: s.Metrics,
		})
	}

	database, err := openDatabase(DatabaseOptions{
		FinalizeRow: pipeline.FinalizeRow,
		OnCommit:    s.publishRow,
		OnErase:     s.dropDerivedData,
		Budget:      s.budget,
		Logger:      options.Logger,
		Registerer:  s.Metrics,
	})
	if err != nil {
		s.closeSenders()
		return nil, err
	}
	s.Database = redactingDatabase{Database: database, redactor: pipeline.Redactor, now: options.Now}
	s.Metrics.MustRegister(&missingCollector{store: database, budget: s.budget, now: options.Now, logger: options.Logger})
	s.Ingest = ingest.NewHandler(ingest.Options{
		Appender:      database,
		Scorer:        s.Database,
		Pipeline:      pipeline,
		Authenticator: options.Authenticator,
		Routes:        options.Routes,
		Budget:        s.budget,
		Now:           options.Now,
		LatestTime:    database.LatestTime,
		Logger:        options.Logger,
		Registerer:    s.Metrics,

		HasRoomForLargeBody: database.HasRoomForLargeBody,
	})
	s.Drift = monitor.New(monitor.Options{
		Querier:    database,
		Budget:     s.budget,
		Erasures:   s.erasures.Load,
		TeamBy:     options.TeamBy,
		Interval:   options.DriftInterval,
		Lag:        options.DriftLag,
		Sink:       options.Sink,
		Now:        options.Now,
		Logger:     options.Logger,
		Registerer: s.Metrics,
	})
	return s, nil
}

// budgetBytes returns half of the runtime's memory limit. The other half is for the head, for flushes and the other
// background work, and for garbage.
func budgetBytes() int64 {
	limit := debug.SetMemoryLimit(-1)
	if limit == math.MaxInt64 {
		limit = DefaultMemoryLimit
	}
	return limit / 2
}

func (s *Server) publishRow(x *table.Exchange) {
	s.models.Observe(x)
	if s.exporter != nil {
		s.exporter.Export(x)
	}
	if s.publisher != nil {
		s.publisher.Publish(x)
	}
	s.feed.Publish(x)
}

// dropDerivedData drops the replays and the undelivered events, which can quote erased rows.
func (s *Server) dropDerivedData() {
	s.replays.Clear()
	s.erasures.Add(1)
}

// Close closes the database. No handler may be in use any more.
func (s *Server) Close() error {
	defer s.closeSenders()
	return s.Database.Close()
}

func (s *Server) closeSenders() {
	if s.exporter != nil {
		s.exporter.Close()
	}
	if s.publisher != nil {
		s.publisher.Close()
	}
}

// ExchangeEventStats counts the exchange events so far. It is zero without ExchangeEvents.
func (s *Server) ExchangeEventStats() exchangeevent.Stats {
	if s.publisher == nil {
		return exchangeevent.Stats{}
	}
	return s.publisher.Stats()
}

// SpanStats counts the spans so far. It is zero without an OTLP endpoint.
func (s *Server) SpanStats() otlp.Stats {
	if s.exporter == nil {
		return otlp.Stats{}
	}
	return s.exporter.Stats()
}

// EventHandler serves GET /healthz and GET /metrics, and takes events at / or at the routes.
func (s *Server) EventHandler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", s.Ingest)
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.Handle("GET /metrics", s.metricsHandler())
	return mux
}

// metricsHandler serves /metrics. It limits concurrent scrapes and their duration, as each holds all series in memory.
func (s *Server) metricsHandler() http.Handler {
	const (
		maxScrapes    = 4
		scrapeTimeout = 30 * time.Second
	)

	runtimeMetrics := prometheus.NewRegistry()
	runtimeMetrics.MustRegister(collectors.NewGoCollector())
	runtimeMetrics.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))

	gatherers := prometheus.Gatherers{s.Metrics, runtimeMetrics}
	handler := promhttp.HandlerFor(gatherers, promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Setting the deadline fails only without a real connection, and then no write can block.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(scrapeTimeout))
		handler.ServeHTTP(w, r)
	})
}

// UIHandler serves the operator's web UI and the API behind a guard.
func (s *Server) UIHandler(guard access.Guard) http.Handler {
	mux := http.NewServeMux()
	apiServer := api.NewServer(readlog.Table{Erasable: s.Database}, s.replays, s.options.Logger)
	apiServer.TeamBy = s.options.TeamBy
	apiServer.Feed, apiServer.Budget, apiServer.Prices = &s.feed, s.budget, s.options.Prices
	mux.Handle(api.Prefix+"/", apiServer)
	mux.Handle(api.InternalPrefix+"/", apiServer)
	mux.HandleFunc("GET "+api.ArrivalsPath, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		// Both calls fail only if the client has disconnected.
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Minute))
		_ = json.NewEncoder(w).Encode(s.Ingest.Arrivals())
	})
	mux.Handle("/", web.New(web.Options{
		Store:         readlog.Table{Erasable: s.Database, SkipsShortRows: true},
		Replays:       s.replays,
		Notice:        s.options.Notice,
		Drift:         s.Drift.Checks,
		Refusal:       func() string { return cmp.Or(s.explainFullVolume(), s.Ingest.Refusal()) },
		Prices:        s.options.Prices,
		TeamBy:        s.options.TeamBy,
		Budget:        s.budget,
		AllowLoopback: guard.Token != "",
		Now:           s.options.Now,
		Logger:        s.options.Logger,
	}))
	// No header names the reader here, because a port forward has the same address as a proxy in the pod.
	return guard.Wrap(s.reads.Wrap(mux, netip.Prefix{}, ""))
}

// explainFullVolume says what to do about a full volume. It returns "" if the volume has room.
func (s *Server) explainFullVolume() string {
	if err := s.Database.CheckSpace(); err != nil {
		return fmt.Sprintf("Its %v.", err)
	}
	return ""
}

// teamUIHandler serves the read-only web UI for teams, to an authenticating proxy.
func (s *Server) teamUIHandler(listeners Listeners) http.Handler {
	ui := web.NewForTeams(readlog.Table{Erasable: s.Database, SkipsShortRows: true}, web.TeamOptions{
		TeamBy:       s.options.TeamBy,
		Prices:       s.options.Prices,
		Drift:        s.Drift.Checks,
		Proxy:        listeners.TeamProxy,
		Hosts:        listeners.UIGuard.Hosts,
		ExternalURL:  listeners.TeamURL,
		PlainGroups:  listeners.PlainGroups,
		TeamsByGroup: listeners.TeamsByGroup,
		// The other reasons for a refusal can name another team.
		Refusal: s.explainFullVolume,
		Budget:  s.budget,
		Now:     s.options.Now,
		Logger:  s.options.Logger,
	})
	return s.reads.Wrap(ui, listeners.TeamProxy, listeners.TeamUserHeader)
}
