/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/readlog"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
)

// progressInterval is how often an erasure reports progress. The reports also keep proxies from timing it out.
const progressInterval = time.Second

// maxTargetsBodyBytes limits a request body that lists exchanges. The factor allows for errors in their size estimate.
const maxTargetsBodyBytes = 4 * table.MaxScoreTargetBytes

func (s *Server) erase(w http.ResponseWriter, r *http.Request, params parameters) error {
	if len(params.filter.Values()) == 0 {
		return table.Invalidf("a filter is required, such as user_id=42")
	}
	if err := params.resolveShortIDs(s.Budget.Background(r.Context()), s.store); err != nil {
		return err
	}
	// The route has already refused the options that it does not take.
	request := erasure.Request{Filter: params.filter}
	err := internalEraseOptions(&request).decode(params.options)
	if err := cmp.Or(err, request.Validate(), request.RequireLimit(maxDeleteParameter)); err != nil {
		return err
	}
	return s.streamErasure(w, r, func(ctx context.Context, progress func(erasure.Progress)) (erasure.Result, error) {
		request.Progress = progress
		// Run the erasure even if no stored row has one of the filter's fields. An interrupted erasure may have deleted the
		// last rows with that field, and its retry must still finish.
		fieldErr := params.checkFields(ctx, s.store)
		result, err := s.store.Erase(ctx, request)
		if err != nil || result.KnowsAttributes {
			return result, err
		}
		return result, fieldErr
	})
}

func (s *Server) findScores(w http.ResponseWriter, r *http.Request, params parameters) error {
	return s.writeStream(w, r, table.Hits(scoring.Rows(s.store.FindScores(r.Context(), params.filter))))
}

func (s *Server) readScores(w http.ResponseWriter, r *http.Request, params parameters) error {
	targets, err := readTargets(w, r)
	if err != nil {
		return err
	}
	versions := s.store.ReadScores(r.Context(), params.filter, scoring.ParseTargets(targets))
	return s.writeStream(w, r, table.Hits(scoring.Rows(versions)))
}

func (s *Server) eraseScores(w http.ResponseWriter, r *http.Request, params parameters) error {
	targets, err := readTargets(w, r)
	if err != nil {
		return err
	}
	return s.streamErasure(w, r, func(ctx context.Context, _ func(erasure.Progress)) (erasure.Result, error) {
		return s.store.EraseScores(ctx, params.filter, scoring.ParseTargets(targets))
	})
}

func (s *Server) dropOtherEvents(w http.ResponseWriter, r *http.Request, _ parameters) error {
	targets, err := readTargets(w, r)
	if err != nil {
		return err
	}
	return s.streamErasure(w, r, func(ctx context.Context, _ func(erasure.Progress)) (erasure.Result, error) {
		return erasure.Result{}, s.store.DropOtherEvents(ctx, targets)
	})
}

func (s *Server) eraseRows(w http.ResponseWriter, r *http.Request, params parameters) error {
	targets, err := readTargets(w, r)
	if err != nil {
		return err
	}
	return s.streamErasure(w, r, func(ctx context.Context, _ func(erasure.Progress)) (erasure.Result, error) {
		return s.store.EraseRows(ctx, targets, params.options.Get(reasonParameter))
	})
}

func (s *Server) purgeCaches(w http.ResponseWriter, r *http.Request, _ parameters) error {
	return s.streamErasure(w, r, func(ctx context.Context, _ func(erasure.Progress)) (erasure.Result, error) {
		return erasure.Result{}, s.store.PurgeCaches(ctx)
	})
}

// readTargets reads a bounded stream of exchanges from the body.
func readTargets(w http.ResponseWriter, r *http.Request) ([]*table.Exchange, error) {
	if r.Header.Get("Content-Type") != cborMediaType {
		return nil, table.Invalidf("the Content-Type must be %s", cborMediaType)
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(writeTimeout))
	var targets []*table.Exchange
	var size int64
	for x, err := range newStreamReader(http.MaxBytesReader(w, r.Body, maxTargetsBodyBytes)).exchanges() {
		if err != nil {
			return nil, err
		}
		if size >= table.MaxScoreTargetBytes {
			return nil, table.Invalidf("too many exchanges: send at most %d bytes at a time", table.MaxScoreTargetBytes)
		}
		size += x.SizeBytes()
		targets = append(targets, x)
	}
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	return targets, nil
}

// holdScores keeps new scores from being attached to rows until the client disconnects. It sends heartbeats meanwhile.
func (s *Server) holdScores(w http.ResponseWriter, r *http.Request, _ parameters) error {
	release, err := s.store.HoldScores(r.Context())
	if err != nil {
		return err
	}
	defer release()
	for send := startFlushedStream(w, r); ; {
		send(record{Heartbeat: true})
		if retry.Sleep(r.Context(), progressInterval) != nil {
			return nil
		}
	}
}

// startFlushedStream returns a function that sends a record at once. A failed write cancels the request's context.
func startFlushedStream(w http.ResponseWriter, r *http.Request) (send func(record)) {
	connection := http.NewResponseController(w)
	encoder := startStream(w, r)
	return func(next record) {
		_ = connection.SetWriteDeadline(time.Now().Add(writeTimeout))
		_ = encoder.Encode(next)
		_ = connection.Flush()
	}
}

// streamErasure runs erase, and streams its progress and result. It returns an error only if nothing was sent yet.
func (s *Server) streamErasure(
	w http.ResponseWriter, r *http.Request, erase func(context.Context, func(erasure.Progress)) (erasure.Result, error),
) error {
	var latest atomic.Pointer[erasure.Progress]
	latest.Store(&erasure.Progress{Stage: erasure.StageWaiting})
	report := func(progress erasure.Progress) { latest.Store(&progress) }

	var result erasure.Result
	ended := make(chan error)
	go func() {
		var err error
		ctx := s.Budget.Background(r.Context())
		result, err = erase(ctx, report)
		readlog.Erased(r.Context(), result.Exchanges, s.fieldChecker(ctx))
		if err != nil && !errors.Is(err, table.ErrInvalid) {
			err = fmt.Errorf("the erasure is incomplete: %w", err)
		}
		ended <- err
	}()

	send := startFlushedStream(w, r)
	ticker := time.NewTicker(progressInterval)
	defer ticker.Stop()
	for hasStarted := false; ; hasStarted = true {
		select {
		case <-ticker.C:
			send(record{Progress: latest.Load()})
		case err := <-ended:
			switch {
			case err == nil:
				send(record{Erasure: &result, End: true})
			case hasStarted:
				s.logFailure(r, err)
				wire, _ := newWireError(err)
				send(record{Error: wire})
			default:
				return err
			}
			return nil
		}
	}
}

// Erase implements [wholetable.Erasable]. It reports the progress once a second.
func (c *Client) Erase(ctx context.Context, erase erasure.Request) (erasure.Result, error) {
	// Validate before encoding. An erasure must not use Filter.Search (words in any order), but the server would receive
	// the words as one phrase, and accept them.
	if err := erase.Validate(); err != nil {
		return erasure.Result{}, err
	}
	options := internalEraseOptions(&erase).encode()
	req := request{method: http.MethodDelete, path: "/exchanges", filter: erase.Filter, options: options}
	req.isInternal = erase.SkipsCascade
	return c.awaitErasure(ctx, req, erase.Progress)
}

// FindScores implements [erasure.Server].
func (c *Client) FindScores(ctx context.Context, filter table.Filter) iter.Seq2[scoring.Version, error] {
	req := request{isInternal: true, path: "/scores/search", filter: filter}
	return scoring.Versions(table.Exchanges(c.getStream(ctx, req)))
}

// ReadScores implements [erasure.Server].
func (c *Client) ReadScores(
	ctx context.Context, filter table.Filter, targets scoring.Targets,
) iter.Seq2[scoring.Version, error] {
	req := request{isInternal: true, path: "/scores/read", filter: filter}
	return scoring.Versions(table.Exchanges(c.getStream(ctx, req.withTargets(targets.Rows()))))
}

// EraseScores implements [erasure.Server].
func (c *Client) EraseScores(
	ctx context.Context, filter table.Filter, targets scoring.Targets,
) (erasure.Result, error) {
	return c.postTargets(ctx, request{isInternal: true, path: "/scores/erase", filter: filter}, targets.Rows())
}

// DropOtherEvents implements [erasure.Server].
func (c *Client) DropOtherEvents(ctx context.Context, halves []*table.Exchange) error {
	_, err := c.postTargets(ctx, request{isInternal: true, path: "/halves/drop"}, halves)
	return err
}

// EraseRows implements [erasure.Server].
func (c *Client) EraseRows(ctx context.Context, rows []*table.Exchange, reason string) (erasure.Result, error) {
	values := options{textOption(reasonParameter, &reason)}.encode()
	return c.postTargets(ctx, request{isInternal: true, path: "/exchanges/erase", options: values}, rows)
}

// PurgeCaches implements [erasure.Server].
func (c *Client) PurgeCaches(ctx context.Context) error {
	_, err := c.awaitErasure(ctx, request{isInternal: true, method: http.MethodPost, path: "/caches/purge"}, nil)
	return err
}

func (c *Client) postTargets(ctx context.Context, req request, targets []*table.Exchange) (erasure.Result, error) {
	return c.awaitErasure(ctx, req.withTargets(targets), nil)
}

// withTargets returns the request as a POST of some exchanges.
func (r request) withTargets(targets []*table.Exchange) request {
	var body bytes.Buffer
	encoder := newRecordEncoder(&body, cborMediaType)
	for _, x := range targets {
		_ = encoder.Encode(record{Exchange: x}) // A record always encodes.
	}
	_ = encoder.Encode(record{End: true})
	r.method, r.body, r.bodyType = http.MethodPost, &body, cborMediaType
	return r
}

// HoldScores implements [erasure.Server]. The hold also ends with ctx, or with the connection.
func (c *Client) HoldScores(ctx context.Context) (release func(), err error) {
	ctx, cancel := context.WithCancel(ctx)
	body, err := c.call(ctx, request{isInternal: true, method: http.MethodPost, path: "/scores/hold"}, cborMediaType)
	if err != nil {
		cancel()
		return nil, err
	}
	go func() {
		defer body.Close()
		_, _ = io.Copy(io.Discard, body)
	}()
	return cancel, nil
}

// awaitErasure reads the stream of an erasure. progress may be nil.
func (c *Client) awaitErasure(
	ctx context.Context, req request, progress func(erasure.Progress),
) (erasure.Result, error) {
	body, err := c.call(ctx, req, cborMediaType)
	if err != nil {
		return erasure.Result{}, err
	}
	defer body.Close()

	for stream := newStreamReader(body); ; {
		next, err := stream.readRecord()
		switch {
		case errors.Is(err, errTruncated):
			return erasure.Result{}, errors.New("the connection was closed during the erasure: run it again")
		case err != nil:
			return erasure.Result{}, err
		case next.Erasure != nil:
			return *next.Erasure, nil
		case next.Progress != nil && progress != nil:
			progress(*next.Progress)
		}
	}
}
