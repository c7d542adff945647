/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package ingest turns CloudEvents into the events that the inference table stores.
//
// A [Handler] takes each HTTP request through these steps. Its method storeEvent has the last five in one sequence.
//
//	authenticate   authenticator.go   the sender's OIDC token, or else
//	               routes.go          its secret path, if senders are restricted
//	receive        receive.go         the CloudEvent, within limits on size, memory and time
//	validate       event.go           valid attributes become columns
//	               grant.go           the sender must be allowed to carry the event's namespace
//	redact         package redact     credentials, and what the operator named
//	reduce         largebody.go       a large body gives way while the volume is nearly full
//	decode         package decode     bodies become input, output and search_text
//	append                            the table.Appender makes the event durable, and then the sender gets 200
//
// No step decompresses a body, because the agent has done so.
//
// An event is half of an exchange. What needs both halves is left to [Pipeline.FinalizeRow], which the head calls on
// each row: the last step of redaction, and the conversation_id (package conversation). A score (score.go) is no part
// of an exchange, and goes to a table.Scorer once it is admitted.
package ingest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"time"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/admission"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
)

// Options configures a Handler.
type Options struct {
	// Appender stores the events. It is required.
	Appender table.Appender
	// Scorer redacts and stores the scores. If it is nil, they are ignored.
	Scorer table.Scorer
	// Pipeline is required, and must be the one whose FinalizeRow the Appender calls.
	Pipeline *Pipeline
	// Authenticator, or else Routes, restricts who may send the events of which namespaces over HTTP. If both are nil,
	// anyone may send any event.
	Authenticator *Authenticator
	Routes        *Routes
	// Budget limits the memory of the events that arrive over HTTP. If it is nil, only their size is limited.
	Budget *membudget.Budget
	// Now defaults to time.Now.
	Now func() time.Time
	// LatestTime optionally returns the latest time that the database has seen. If the clock jumps back, event
	// timestamps up to that time are still accepted.
	LatestTime func() time.Time
	// HasRoomForLargeBody is optional, and is asked for each body above 700 KiB. If it returns false, the body is stored
	// without its media, or else omitted.
	HasRoomForLargeBody func(bodyBytes int64) bool
	// Logger and Registerer are optional.
	Logger     *zap.Logger
	Registerer prometheus.Registerer
}

// Handler receives the CloudEvents of agents and of KServe's logger. It is safe for concurrent use.
type Handler struct {
	options  Options
	metrics  *metrics
	refusals refusalLimiter
	streak   refusalStreak
	arrivals *arrivals
}

// NewHandler returns a Handler, and registers its metrics. It panics if a required option is missing.
func NewHandler(options Options) *Handler {
	if options.Appender == nil || options.Pipeline == nil {
		panic("ingest: Options.Appender and Options.Pipeline are required")
	}
	if options.Now == nil {
		options.Now = time.Now
	}
	if options.LatestTime == nil {
		options.LatestTime = func() time.Time { return time.Time{} }
	}
	options.Logger = cmp.Or(options.Logger, zap.NewNop())
	return &Handler{
		options:  options,
		metrics:  newMetrics(options.Registerer),
		arrivals: newArrivals(),
	}
}

// ServeHTTP accepts one event in binary or structured mode. The status is 200 once the event is durable, and also for
// an event of another type, which is ignored. It is 404 for a path other than / or a route, 408 or 503 if the
// sender should retry, and 400, 401, 403, 405 or 413 if not. The server must limit headers to [MaxHeaderBytes].
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	sender, err := h.authenticate(r)
	if err != nil {
		h.refuse(w, r, err)
		return
	}
	if r.Method != http.MethodPost {
		w.Header().Set("Allow", http.MethodPost)
		http.Error(w, "method not allowed: POST a CloudEvent", http.StatusMethodNotAllowed)
		return
	}
	if r.URL.Path != "/" && !h.options.Routes.contains(r.URL.Path) {
		// Operators open the paths of probes and metrics more widely than the path of events.
		const message = "unknown path: remove the path from the sender's URL, or from the Trigger's subscriber.uri"
		h.refuse(w, r, &refusalError{status: http.StatusNotFound, reason: reasonRoute, message: message})
		return
	}

	team := sender.team(r.Header, h.options.Pipeline.teamBy)
	// Ignore the error: for membudget.Ingest, Admit reserves no memory up front, and so cannot fail.
	_, r, lease, _ := admission.Admit(h.options.Budget, w, r, membudget.Ingest, team)
	defer lease.Close()
	event, err := receiveEvent(w, r)
	if err != nil {
		h.refuse(w, r, err)
		return
	}
	err = h.store(r.Context(), sender, event)
	if _, isRefused := errors.AsType[*refusalError](err); isRefused || errors.Is(err, table.ErrInvalid) {
		h.refuse(w, r, err)
	} else if errors.Is(err, table.ErrBusy) {
		retryLater(w, table.ErrBusy)
	} else if err != nil {
		h.options.Logger.Error("failed to store an event; the sender may retry", zap.Error(err))
		http.Error(w, "failed to store the event, retry later", http.StatusServiceUnavailable)
	}
}

func (h *Handler) authenticate(r *http.Request) (grant, error) {
	switch {
	case h.options.Authenticator != nil:
		return h.options.Authenticator.authenticate(r)
	case h.options.Routes != nil:
		return h.options.Routes.authenticate(r)
	default:
		return unrestricted, nil
	}
}

// Ingest is ServeHTTP for a sender in the same process, without authentication and size limits. It returns nil once
// the event is durable or was ignored, and neither modifies nor retains it.
func (h *Handler) Ingest(ctx context.Context, event *cloudevents.Event) error {
	if err := event.Validate(); err != nil {
		h.metrics.invalid.Inc()
		return fmt.Errorf("invalid event: %w", err)
	}
	owned := *event
	owned.DataEncoded = slices.Clone(event.Data())
	return h.store(ctx, unrestricted, &owned)
}

// store saves a valid CloudEvent as a score or an event, or ignores it. It takes ownership of the event's data.
func (h *Handler) store(ctx context.Context, sender grant, cloudEvent *cloudevents.Event) error {
	if cloudEvent.Type() == table.ScoreEventType && h.options.Scorer != nil {
		return h.storeScore(ctx, sender, cloudEvent)
	}
	kind, isKnown := parseKind(cloudEvent.Type())
	if !isKnown || isEcho(cloudEvent) {
		h.metrics.ignored.Inc()
		return nil
	}
	return h.storeEvent(ctx, sender, cloudEvent, kind)
}

// storeEvent validates, redacts, decodes and appends an event. It does all that is possible without the other event of
// the exchange, so that little is left for [Pipeline.FinalizeRow].
func (h *Handler) storeEvent(
	ctx context.Context, sender grant, cloudEvent *cloudevents.Event, kind table.EventKind,
) error {
	pipeline := h.options.Pipeline

	// Validate. Invalid attributes count as absent, and long ones are truncated.
	event := convertEvent(cloudEvent, kind, h.options.Now(), h.options.LatestTime())
	x := &event.Exchange
	namespace, refusal := sender.admit(x.Namespace)
	if refusal != nil {
		return refusal
	}
	x.Namespace = namespace
	if isFromKServeLogger(x) {
		setKServeColumns(event, newAttributes(cloudEvent), pipeline)
	}
	if x.IsRedirect() { // The client repeats the request, and that exchange has the outcome.
		x.Failed, x.Cancelled, x.InferenceStatus = new(false), "", table.InferenceAuxiliary
	}
	setBodyAttributes(event, newAttributes(cloudEvent), pipeline.Redactor, pipeline.teamBy)
	isTruncated := x.Sanitize()

	// Redact the event, unless it is a sidecar's report, which contains no request or response body.
	if kind != table.KindReport {
		pipeline.Redactor.Redact(x)
	}

	reduction := h.reduceLargeBody(event)

	// Decode what is left of the body.
	switch kind {
	case table.KindRequest:
		request := decode.Request(x)
		x.InferenceStatus = decode.InferenceStatus(x)
		pipeline.conversations.ObserveRequest(x, request)
	case table.KindResponse, table.KindFailure:
		response := decode.Response(x)
		pipeline.conversations.ObserveResponse(x, response)
	}

	// Append the event to the table, which makes it durable.
	instance, sequence := x.AgentInstance, event.Sequence
	if err := h.options.Appender.Append(ctx, event); err != nil {
		h.recordRejected(err)
		return fmt.Errorf("append event: %w", err)
	}
	h.recordAccepted()
	h.arrivals.record(instance, kind, sequence)
	if isTruncated {
		h.metrics.truncated.Inc()
	}
	if reduction != keptWhole {
		h.metrics.reduced.WithLabelValues(string(reduction)).Inc()
	}
	return nil
}

// refuse counts an event that was not authorized or could not be received, and tells its sender why.
func (h *Handler) refuse(w http.ResponseWriter, r *http.Request, err error) {
	tooLarge, isTooLarge := errors.AsType[*http.MaxBytesError](err)
	refusal, isRefusal := errors.AsType[*refusalError](err)
	switch {
	case isRefusal:
		h.metrics.recordUnauthorized(h.options.Now(), refusal.reason)
		h.streak.add(h.options.Now(), "was not authorized: "+refusal.message)
		if h.refusals.allow(refusal, h.options.Now()) {
			h.options.Logger.Warn("rejected an event; more of this kind are only counted for a minute",
				zap.String("reason", refusal.reason), zap.String("peer", r.RemoteAddr), zap.Error(refusal))
		}
		http.Error(w, refusal.message, refusal.status)
	case isTooLarge:
		h.metrics.tooLarge.Inc()
		h.streak.add(h.options.Now(), "was too large: lower the logger's maxPayloadBytes")
		http.Error(w, fmt.Sprintf("the event exceeds %d bytes", tooLarge.Limit), http.StatusRequestEntityTooLarge)
	case errors.Is(err, os.ErrDeadlineExceeded):
		h.recordRejected(err)
		http.Error(w, "timed out reading the event", http.StatusRequestTimeout)
	case errors.Is(err, table.ErrBusy), errors.Is(err, context.Canceled), errors.Is(err, errKeysUnavailable):
		h.recordRejected(err)
		retryLater(w, err)
	default:
		h.metrics.invalid.Inc()
		h.streak.add(h.options.Now(), "was not a valid CloudEvent: see the response in the log of its sender")
		http.Error(w, err.Error(), http.StatusBadRequest)
	}
}

func (h *Handler) recordAccepted() {
	h.metrics.accepted.Inc()
	h.metrics.lastAccepted.Set(unixSeconds(h.options.Now()))
	h.streak.end()
}

// recordRejected counts an event that its sender should retry.
func (h *Handler) recordRejected(err error) {
	h.metrics.rejected.Inc()
	h.metrics.lastRejected.Set(unixSeconds(h.options.Now()))
	const remedy = "Check the table server's log, and that it has free disk space and memory"
	h.streak.add(h.options.Now(), fmt.Sprintf("could not be received or stored: %v. %s", err, remedy))
}

func retryLater(w http.ResponseWriter, err error) {
	w.Header().Set("Retry-After", admission.RetryAfter)
	http.Error(w, err.Error(), http.StatusServiceUnavailable)
}
