/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"cmp"
	"context"
	_ "embed" // openapi.yaml
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/admission"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/readlog"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/wholetable"
)

//go:embed openapi.yaml
var openAPIDocument []byte

const (
	// writeTimeout bounds the writing of a response that is not a stream.
	writeTimeout = time.Minute
	// drainTimeout bounds the wait for the rest of a body that was refused.
	drainTimeout = 30 * time.Second
	// recordTimeout bounds the wait for a client that reads or sends the next record of a stream. It is this long because
	// a replay at the recorded pace is idle overnight.
	recordTimeout = 24 * time.Hour
)

// ReplaySaver takes the results of "sidenote replay", so that the web UI can show them. A result is an exchange with the
// key, the service and the metadata of the recorded exchange, and with the new response.
type ReplaySaver interface {
	// SaveReplay returns the name of the replay, whose page is /replay/NAME. After an error it keeps no result. report is
	// called after the last result, and returns a replay.Report as JSON. The error matches [table.ErrConflict] if
	// exchanges were erased in the meantime.
	SaveReplay(ctx context.Context, results iter.Seq2[*table.Exchange, error], report func() []byte) (string, error)
}

// Server is the HTTP handler of the API. Its exported fields may be nil, and must not change after the first request.
type Server struct {
	// Feed supplies new rows to GET /tail.
	Feed *Feed
	// Budget makes queries wait for memory.
	Budget *membudget.Budget
	// Prices is the price list that GET /prices returns.
	Prices *usage.Prices
	// TeamBy is the table's team attribute, for the filter of a tail.
	TeamBy string

	store   wholetable.Erasable
	replays ReplaySaver
	logger  *zap.Logger
	mux     *http.ServeMux
}

// route is one API endpoint. Its path is relative to Prefix or InternalPrefix.
type route struct {
	method, path string
	// options lists the parameters that the operation accepts in addition to a filter.
	options []string
	// handle writes a response, or returns an error before it has written anything.
	handle handlerFunc
}

type handlerFunc func(http.ResponseWriter, *http.Request, parameters) error

// NewServer returns a handler for all paths under [Prefix] and [InternalPrefix].
func NewServer(store wholetable.Erasable, replays ReplaySaver, logger *zap.Logger) *Server {
	s := &Server{store: store, replays: replays, logger: logger, mux: http.NewServeMux()}
	s.register(Prefix, s.routes())
	s.register(InternalPrefix, s.internalRoutes())
	return s
}

func (s *Server) register(prefix string, routes []route) {
	for _, route := range routes {
		s.mux.HandleFunc(route.method+" "+prefix+route.path, func(w http.ResponseWriter, r *http.Request) {
			params, err := parseParameters(r.Method, r.URL.RawQuery, route.options)
			readlog.Describe(r, params.filter, false)
			if err == nil {
				err = route.handle(w, r, params)
				s.recordUnknownFields(r, err)
			} else {
				readlog.Reject(r.Context(), err)
			}
			if err != nil {
				s.writeError(w, r, err)
			}
		})
	}
}

// recordUnknownFields keeps the names of unknown fields out of the audit log. err is the result of the handler.
func (s *Server) recordUnknownFields(r *http.Request, err error) {
	_, isUnknown := errors.AsType[*table.UnknownFieldError](err)
	if isUnknown || errors.Is(err, table.ErrBusy) {
		readlog.Reject(r.Context(), err)
	}
	readlog.CheckEmptySearch(r.Context(), s.fieldChecker(r.Context()))
}

// fieldChecker returns a function by which the audit log checks that the fields of a filter exist.
func (s *Server) fieldChecker(ctx context.Context) func(table.Filter) error {
	return func(filter table.Filter) error { return table.CheckFields(readlog.Skip(ctx), s.store, filter) }
}

// admit wraps a handler, so that each request first waits for the memory budget, and has its filter validated.
func (s *Server) admit(handle handlerFunc) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request, params parameters) error {
		w, r, lease, err := admission.Admit(s.Budget, w, r, membudget.Read, "")
		defer lease.Close()
		if err != nil {
			return err
		}
		if err := params.resolve(r.Context(), s.store); err != nil {
			return err
		}
		return handle(w, r, params)
	}
}

// routes are the operations of openapi.yaml.
func (s *Server) routes() []route {
	tailOptions := []string{projectionParameter}
	return slices.Concat(
		s.queryRoutes("/exchanges", queryOptions(new(table.Query)).names(idParameters...), s.selectExchanges),
		s.queryRoutes("/search", searchOptions(new(table.SearchQuery)).names(idParameters...), s.search),
		s.queryRoutes("/aggregate", aggregateOptions(new(table.AggregateQuery)).names(), s.aggregate),
		s.queryRoutes("/count", nil, asJSON(s.count)),
		s.queryRoutes("/conversations", conversationOptions(new(table.ConversationQuery)).names(), asJSON(s.conversations)),
		s.queryRoutes("/metadata-keys", []string{engineParameter}, asJSON(s.metadataKeys)),
		s.queryRoutes("/engine", nil, asJSON(s.engine)),
		[]route{
			// Erasure uses DELETE, which browsers cannot send cross-site because no CORS preflight is granted. It bypasses
			// admit, because an erasure must never be refused for lack of memory.
			{http.MethodDelete, "/exchanges", eraseOptions(new(erasure.Request)).names(), s.erase},
			{http.MethodGet, "/tail", tailOptions, s.tail},
			{http.MethodPost, "/tail", nil, drainOnError(s.withForm(tailOptions, s.tail))},
			{http.MethodGet, "/completeness", nil, s.admit(asJSON(s.completeness))},
			{http.MethodGet, "/removals", nil, s.admit(asJSON(s.removals))},
			{http.MethodPost, "/scores", nil, drainOnError(s.admit(s.addScores))},
			{http.MethodPost, "/replays", nil, s.admit(s.saveReplay)},
			{http.MethodGet, "/models", nil, asJSON(s.models)},
			{http.MethodGet, "/prices", nil, s.servePrices},
			{http.MethodGet, "/server", nil, asJSON(s.serverInfo)},
			{http.MethodGet, "/openapi.yaml", nil, serveOpenAPIDocument},
		},
	)
}

// queryRoutes returns the two routes of a query: a GET, and a POST of parameters that are too long for a URL.
func (s *Server) queryRoutes(path string, options []string, handle handlerFunc) []route {
	return []route{
		{http.MethodGet, path, options, s.admit(handle)},
		{http.MethodPost, formPath(path), nil, drainOnError(s.admit(s.withForm(options, handle)))},
	}
}

// internalRoutes returns the endpoints through which a client coordinates an erasure across several servers.
func (s *Server) internalRoutes() []route {
	return append(s.queryRoutes("/scores/search", nil, s.findScores), []route{
		{http.MethodDelete, "/exchanges", internalEraseOptions(new(erasure.Request)).names(), s.erase},
		{http.MethodPost, "/exchanges/erase", []string{reasonParameter}, s.eraseRows},
		{http.MethodPost, "/caches/purge", nil, s.purgeCaches},
		{http.MethodPost, "/halves/drop", nil, s.dropOtherEvents},
		{http.MethodPost, "/scores/erase", nil, s.eraseScores},
		{http.MethodPost, "/scores/hold", nil, s.holdScores},
		{http.MethodPost, "/scores/read", nil, drainOnError(s.admit(s.readScores))},
	}...)
}

// ServeHTTP implements [http.Handler].
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mux.ServeHTTP(w, r)
}

func (s *Server) selectExchanges(w http.ResponseWriter, r *http.Request, params parameters) error {
	query := table.Query{Filter: params.filter}
	if err := queryOptions(&query).decode(params.options); err != nil {
		return err
	}
	return s.writeStream(w, r, table.Hits(s.store.Select(r.Context(), query)))
}

// withForm wraps a handler, so that it gets its parameters from the body. That is for those too long for a URL.
func (s *Server) withForm(options []string, handle handlerFunc) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request, _ parameters) error {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(writeTimeout))
		form, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxFormBytes))
		if _, isTooLarge := errors.AsType[*http.MaxBytesError](err); isTooLarge {
			return table.Invalidf("the parameters exceed %d MiB: shorten the filter", maxFormBytes>>20)
		}
		if err != nil {
			return table.Invalidf("read the form: %w", err)
		}
		_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
		params, err := parseParameters(r.Method, r.URL.RawQuery+"&"+string(form), options)
		readlog.Describe(r, params.filter, false)
		if err == nil {
			err = params.resolve(r.Context(), s.store)
		}
		if err != nil {
			readlog.Reject(r.Context(), err)
			return err
		}
		return handle(w, r, params)
	}
}

// drainOnError wraps a handler, so that the rest of a refused body is read before the error is sent. Most clients read
// no response until they have sent the body, and would see only a reset connection.
func drainOnError(handle handlerFunc) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request, params parameters) error {
		err := handle(w, r, params)
		if err != nil {
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(drainTimeout))
			_, _ = io.Copy(io.Discard, r.Body)
		}
		return err
	}
}

func (s *Server) search(w http.ResponseWriter, r *http.Request, params parameters) error {
	query := table.SearchQuery{Query: table.Query{Filter: params.filter}}
	if err := searchOptions(&query).decode(params.options); err != nil {
		return err
	}
	return s.writeStream(w, r, s.store.Search(r.Context(), query))
}

func (s *Server) aggregate(w http.ResponseWriter, r *http.Request, params parameters) error {
	query := table.AggregateQuery{Filter: params.filter}
	query.Filter.Engine = table.EngineAuto
	if err := aggregateOptions(&query).decode(params.options); err != nil {
		return err
	}
	result, err := s.store.Aggregate(r.Context(), query)
	if err != nil {
		return err
	}

	// Stream the result, because encoding it as a whole would multiply its memory. A write fails if the client has left.
	writeBody(w, http.StatusOK, jsonMediaType, nil)
	_ = jsonv2.MarshalEncode(jsontext.NewEncoder(w, responseFormat), result, responseFormat)
	return nil
}

// responseFormat is that of encoding/json, but an empty list is [] instead of null.
var responseFormat = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsonv2.FormatNilSliceAsNull(false))

// asJSON returns a handler that sends the result of a function.
func asJSON(answer func(context.Context, parameters) (any, error)) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request, params parameters) error {
		result, err := answer(r.Context(), params)
		if err != nil {
			return err
		}
		return writeJSON(w, http.StatusOK, result)
	}
}

func (s *Server) count(ctx context.Context, params parameters) (any, error) {
	return table.Count(ctx, s.store, params.filter)
}

func (s *Server) conversations(ctx context.Context, params parameters) (any, error) {
	const defaultLimit = 50

	query := table.ConversationQuery{Filter: params.filter, Limit: defaultLimit}
	if err := conversationOptions(&query).decode(params.options); err != nil {
		return nil, err
	}
	return s.store.Conversations(ctx, query)
}

func (s *Server) metadataKeys(ctx context.Context, params parameters) (any, error) {
	params.filter.Engine = table.EngineAuto
	if err := (options{engineOption(&params.filter.Engine)}).decode(params.options); err != nil {
		return nil, err
	}
	keys, err := s.store.MetadataKeys(ctx, params.filter)
	return metadataKeysResponse{Keys: keys}, err
}

func (s *Server) engine(ctx context.Context, params parameters) (any, error) {
	engine, err := s.store.PreferredEngine(ctx, params.filter)
	return engineResponse{Engine: engine}, err
}

func (s *Server) completeness(ctx context.Context, params parameters) (any, error) {
	hasOnlySince := !params.filter.Since.IsZero() && len(params.filter.Values()) == 1
	if !hasOnlySince {
		return nil, table.Invalidf("the parameter %s is required, and no other is allowed", table.SinceParameter)
	}
	summaries, err := s.store.Completeness(ctx, params.filter.Since)
	return completenessResponse{Summaries: summaries}, err
}

func (s *Server) removals(ctx context.Context, _ parameters) (any, error) {
	removals, err := s.store.Removals(ctx)
	// Call Between without bounds to drop empty lists of days, which JSON would encode as null.
	return removals.Between(time.Time{}, time.Time{}), err
}

func (s *Server) servePrices(w http.ResponseWriter, _ *http.Request, _ parameters) error {
	return writeJSON(w, http.StatusOK, cmp.Or(s.Prices, &usage.Prices{Models: []usage.Price{}}))
}

func (s *Server) saveReplay(w http.ResponseWriter, r *http.Request, _ parameters) error {
	if r.Header.Get("Content-Type") != cborMediaType {
		return table.Invalidf("the Content-Type must be %s", cborMediaType)
	}

	connection := http.NewResponseController(w)
	extendDeadline := func() { _ = connection.SetReadDeadline(time.Now().Add(recordTimeout)) }
	body := &reservingReader{ctx: r.Context(), body: r.Body, memory: membudget.NewScope(r.Context())}
	stream := newStreamReader(body)
	results := func(yield func(*table.Exchange, error) bool) {
		extendDeadline()
		for result, err := range stream.exchanges() {
			if !yield(result, err) {
				return
			}
			body.memory.Release()
			extendDeadline()
		}
	}

	name, err := s.replays.SaveReplay(r.Context(), results, func() []byte { return []byte(stream.report) })
	if err != nil {
		return err
	}
	return writeJSON(w, http.StatusOK, savedReplayResponse{Name: name})
}

// reservingReader reserves the memory for decoding, redacting and saving what it reads.
type reservingReader struct {
	ctx    context.Context
	body   io.Reader
	memory *membudget.Scope
}

func (r *reservingReader) Read(data []byte) (int, error) {
	n, err := r.body.Read(data)
	if err := r.memory.Reserve(r.ctx, (1+membudget.RowCopies)*int64(n)); err != nil {
		return 0, err
	}
	return n, err
}

func (s *Server) models(ctx context.Context, _ parameters) (any, error) {
	models, err := s.store.Models(ctx)
	return modelsResponse{Models: models}, err
}

func (s *Server) serverInfo(ctx context.Context, _ parameters) (any, error) {
	return s.store.ServerInfo(ctx)
}

func serveOpenAPIDocument(w http.ResponseWriter, _ *http.Request, _ parameters) error {
	writeBody(w, http.StatusOK, "application/yaml", openAPIDocument)
	return nil
}

// startStream sets the media type that the client accepts, and returns its encoder. It writes nothing.
func startStream(w http.ResponseWriter, r *http.Request) recordEncoder {
	mediaType := jsonLinesMediaType
	if r.Header.Get("Accept") == cborMediaType {
		mediaType = cborMediaType
	}
	w.Header().Set("Content-Type", mediaType)
	return newRecordEncoder(w, mediaType)
}

// writeStream sends hits to the client, one record each. It returns an error only if no record has been sent. After
// that, the HTTP status is fixed, so an error is sent as the last record.
func (s *Server) writeStream(w http.ResponseWriter, r *http.Request, hits iter.Seq2[table.Hit, error]) error {
	connection := http.NewResponseController(w)
	encoder := startStream(w, r)
	send := func(next record) (isSent bool) {
		_ = connection.SetWriteDeadline(time.Now().Add(recordTimeout))
		return encoder.Encode(next) == nil
	}

	hasStarted := false
	for hit, err := range hits {
		next := newRecord(hit, err)
		if next.Error != nil && !hasStarted {
			return err
		}
		if next.Error != nil {
			s.logFailure(r, err)
		}
		if !send(next) || next.Error != nil {
			return nil
		}
		hasStarted = true
	}
	send(record{End: true})
	return nil
}

func (s *Server) writeError(w http.ResponseWriter, r *http.Request, err error) {
	wire, status := newWireError(err)
	if errors.Is(err, table.ErrBusy) {
		w.Header().Set("Retry-After", admission.RetryAfter)
	} else if status >= http.StatusInternalServerError {
		s.logFailure(r, err)
	}
	_ = writeJSON(w, status, errorResponse{Error: wire}) // Two strings can always be encoded.
}

// logFailure logs the route's pattern instead of the URL, whose filter can hold personal data.
func (s *Server) logFailure(r *http.Request, err error) {
	if hasClientLeft := r.Context().Err() != nil; !hasClientLeft {
		s.logger.Error("failed to serve an API request", zap.String("route", r.Pattern), zap.Error(err))
	}
}

func writeJSON(w http.ResponseWriter, status int, value any) error {
	body, err := jsonv2.Marshal(value, responseFormat)
	if err != nil {
		return fmt.Errorf("encode the response: %w", err)
	}
	writeBody(w, status, jsonMediaType, append(body, '\n'))
	return nil
}

// writeBody sends a complete response. It ignores write errors, which mean that the client has disconnected.
func writeBody(w http.ResponseWriter, status int, mediaType string, body []byte) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout))
	w.Header().Set("Content-Type", mediaType)
	w.WriteHeader(status)
	_, _ = w.Write(body)
}
