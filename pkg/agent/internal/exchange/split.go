/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"cmp"
	"io"
	"net/http"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/payload/multiplex"
)

var (
	omittedReasons = map[multiplex.Omission]string{
		multiplex.TooLarge:       event.OmittedSize,
		multiplex.NoMemory:       event.OmittedMemory,
		multiplex.WithoutMedia:   event.OmittedMedia,
		multiplex.WithoutHistory: event.OmittedHistory,
		multiplex.Truncated:      event.OmittedIncomplete,
	}

	// These synthetic trailers give a gRPC status to each exchange within a stream: OK (0) for a success, and UNKNOWN
	// (2) for an error.
	okTrailer     = http.Header{"Grpc-Status": {"0"}}
	failedTrailer = http.Header{"Grpc-Status": {"2"}}
)

// splitExchange records one request and its responses from a WebSocket or gRPC stream as if they were an HTTP exchange.
// It implements multiplex.Exchange, and is used only by the connection's goroutine.
type splitExchange struct {
	connection *connection
	exchange   *exchange
	// activeAt is the exchange's clock: when its last message passed.
	activeAt   time.Time
	isAnswered bool
}

func (s *splitExchange) Respond(part multiplex.Message) {
	s.activeAt = s.connection.current.passedAt
	if part.Status != 0 {
		s.startResponse(part.Status, contentTypeJSON)
	} else {
		s.startResponse(http.StatusOK, s.connection.contentType)
	}
	if part.Omission != multiplex.NotOmitted {
		s.exchange.omitResponse(omittedReasons[part.Omission], part.MissingBytes)
	}
	if isBatchFull := s.exchange.onResponseRead(part.Data, nil); isBatchFull {
		s.exchange.onResponseForwarded()
	}
}

func (s *splitExchange) startResponse(status int, contentType string) {
	if !s.isAnswered {
		s.isAnswered = true
		header := http.Header{"Content-Type": {contentType}}
		s.exchange.onResponseHeaders(&http.Response{StatusCode: status, Header: header, ContentLength: -1})
		if head := s.connection.response.Load(); head != nil {
			s.exchange.mu.Lock()
			defer s.exchange.recoverAndUnlock()
			s.exchange.keepHeadersLocked(head.Header)
		}
	}
}

func (s *splitExchange) End(outcome multiplex.Outcome) {
	c, x := s.connection, s.exchange
	// An interrupted or unanswered exchange ends now. Any other ended at the time of its last response message.
	if outcome == multiplex.Interrupted || !s.isAnswered {
		s.activeAt = c.current.passedAt
	}
	if outcome == multiplex.Interrupted {
		c.interrupt(x, s.isAnswered)
		return
	}

	s.startResponse(http.StatusOK, c.contentType)
	var trailer http.Header
	switch {
	case outcome == multiplex.Abandoned:
		reason := unsplitReason(c.end.err)
		x.setUnsplit(reason)
		x.abandonResponse(omittedReason(reason))
	case outcome == multiplex.Failed:
		trailer = failedTrailer
	case c.contentType == contentTypeGRPC:
		trailer = okTrailer
	}
	if outcome == multiplex.Unpaired {
		c.countUnsplit(event.UnsplitPairing)
		x.setUnsplit(event.UnsplitPairing)
	}
	x.onResponseRead(nil, io.EOF)
	x.finish(trailer)
}

// ignoredExchange is an exchange that is filtered or shed.
type ignoredExchange struct{}

func (ignoredExchange) Respond(multiplex.Message) {}
func (ignoredExchange) End(multiplex.Outcome)     {}

func (x *exchange) onRequestMessage(request *multiplex.Message) {
	x.mu.Lock()
	x.requestBody.Omitted = omittedReasons[request.Omission]
	x.requestBody.UnseenBytes = request.MissingBytes
	x.requestBody.contentLength = int64(len(request.Data))
	x.mu.Unlock()
	x.onRequestRead(request.Data, io.EOF)
}

// skipRequest suppresses the request event, for responses that could not be paired with a request.
func (x *exchange) skipRequest() {
	x.mu.Lock()
	defer x.recoverAndUnlock()
	x.requestDone = true
	x.info.HasNoRequest = true
	x.requestBody.Unsplit = event.UnsplitPairing
}

func (x *exchange) setUnsplit(reason string) {
	x.mu.Lock()
	defer x.recoverAndUnlock()
	x.responseBody.Unsplit = reason
}

// omitResponse marks the response body as omitted for the given reason, and discards it. With OmittedMedia, it keeps
// the frames and discards only the merged response. Later chunks are still decoded for their metadata.
func (x *exchange) omitResponse(reason string, missingBytes int64) {
	x.mu.Lock()
	defer x.recoverAndUnlock()

	body, decoder := &x.responseBody, &x.responseDecoder
	body.UnseenBytes += missingBytes
	keepsFrames := reason == event.OmittedMedia
	if !decoder.hasStarted && body.maxBytes > 0 && (keepsFrames || x.info.Decoder().HasMetadata()) {
		x.startDecodingLocked()
	}
	if decoder.stream != nil {
		decoder.stream.DiscardMerged()
	}
	if keepsFrames {
		body.Omitted = cmp.Or(body.Omitted, reason)
		return
	}
	body.discard()
	body.Omitted = reason
}

// abandonResponse discards a response that the sidecar can no longer follow. It marks the body as omitted but complete,
// because a truncated body would be logged as a failure.
func (x *exchange) abandonResponse(omittedReason string) {
	x.mu.Lock()
	defer x.recoverAndUnlock()

	x.responseDecoder.stop()
	x.responseBody.discard()
	x.responseBody.Body = event.Body{Omitted: omittedReason, Unsplit: x.responseBody.Unsplit, Complete: true}
}
