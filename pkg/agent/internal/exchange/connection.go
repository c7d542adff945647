/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/payload/multiplex"
)

var errPanic = errors.New("recovered from a panic")

// connection watches a WebSocket or a gRPC call that carries many exchanges. The proxy's goroutines only copy the bytes
// into a queue. The connection's own goroutine passes them to a multiplex.Splitter, and records each exchange that the
// Splitter finds as if it were an HTTP request.
//
// A connection is parsed even while logging is off, because logging may be turned on later, and parsing cannot start
// mid-stream. Events about the connection itself are sent only if some of its messages could not be logged, or if a
// gRPC call failed before its first message.
type connection struct {
	recorder *Recorder
	queue    *chunkQueue
	// opening is the request that opened the connection, at openedAt.
	opening  *http.Request
	openedAt time.Time
	// request is the synthetic HTTP request for each exchange on the connection. contentType is used for each response.
	request     *http.Request
	contentType string
	// response holds the status and headers of the response to the connection's initial request, or nil until they arrive.
	response atomic.Pointer[responseHead]
	// hasClientLeft is true once the client has closed its side.
	hasClientLeft atomic.Bool
	// done is closed when the connection is no longer watched.
	done chan struct{}

	// The fields below belong to the connection's goroutine.

	// current is the chunk that is being split.
	current chunk
	// end is how the connection has ended, once it has.
	end          connectionEnd
	hasExchanges bool
	// unsplitReasons are the event.Unsplit* reasons for which the connection has been counted.
	unsplitReasons map[string]bool
	// retained accounts for the memory that the connection keeps even while it is idle.
	retained *memory.Reservation
}

// responseHead is a response with only its status and its header. It has no body to close.
type responseHead struct {
	http.Response
}

// connectionEnd says why no more chunks follow.
type connectionEnd struct {
	// err is set if the connection is still open, but the sidecar can no longer follow its messages.
	err    error
	ending multiplex.Ending
	// trailer has the status of a gRPC call that the server has ended, and is nil otherwise.
	trailer http.Header
	endedAt time.Time
	// isByClient is true if the client has ended the connection before the server did.
	isByClient bool
}

// newSplitterFunc returns the Splitter for the protocol of a connection.
type newSplitterFunc func(multiplex.Observer, multiplex.Reservation) (*multiplex.Splitter, error)

// newConnection returns a connection for the WebSocket handshake or gRPC call in opening. Each exchange on the
// connection inherits that request's headers, but with the given content types and without Content-Encoding.
func (r *Recorder) newConnection(
	opening *http.Request, openedAt time.Time, requestType, responseType string,
) *connection {
	opening = opening.Clone(opening.Context())
	opening.ContentLength = -1

	request := opening.Clone(opening.Context())
	request.Method = http.MethodPost
	request.Header.Set("Content-Type", requestType)
	request.Header.Del("Content-Encoding")

	return &connection{
		recorder:       r,
		queue:          newChunkQueue(r.limiter),
		opening:        opening,
		openedAt:       openedAt,
		request:        request,
		contentType:    responseType,
		done:           make(chan struct{}),
		unsplitReasons: map[string]bool{},
	}
}

// watch starts the connection's goroutine, which ends with the connection at the latest.
func (c *connection) watch(newSplitter newSplitterFunc) {
	c.recorder.registry.trackConnection(c)
	stopWatchingClient := context.AfterFunc(c.opening.Context(), c.cancel)
	go func() {
		defer close(c.done)
		defer c.recorder.registry.untrackConnection(c)
		defer stopWatchingClient()
		c.run(newSplitter)
	}()
}

func (c *connection) setResponse(response *http.Response) {
	head := http.Response{StatusCode: response.StatusCode, Header: response.Header.Clone(), ContentLength: -1}
	c.response.Store(&responseHead{head})
}

// onData records bytes that are about to be forwarded.
func (c *connection) onData(direction multiplex.Direction, data []byte) {
	if len(data) > 0 {
		c.queue.push(chunk{
			direction: direction, data: data, passedAt: c.recorder.now(), config: c.recorder.configs.current(),
		})
	}
}

// onEnd records the end of the connection. Only the first call has an effect.
func (c *connection) onEnd(ending multiplex.Ending, trailer http.Header) {
	c.queue.close(connectionEnd{
		ending: ending, trailer: trailer, endedAt: c.recorder.now(), isByClient: c.hasClientLeft.Load(),
	})
}

// cancel records that the client has ended the connection.
func (c *connection) cancel() {
	c.hasClientLeft.Store(true)
	c.stop()
}

// stop records that the connection ended without a gRPC status, because the client left, the server closed a WebSocket,
// or the sidecar is shutting down.
func (c *connection) stop() {
	c.onEnd(multiplex.Canceled, nil)
}

func (c *connection) run(newSplitter newSplitterFunc) {
	c.current = chunk{passedAt: c.openedAt, config: c.recorder.configs.current()}
	reservation := c.recorder.limiter.Reserve(0)
	defer reservation.Release()
	c.retained = c.recorder.retainedLimiter.Reserve(0)
	defer c.retained.Release()

	splitter, err := newSplitter(c, reservation)
	if err == nil {
		err = c.withRecovery(func() error { return c.split(splitter) })
	}
	c.queue.discard()
	if err == nil {
		return
	}

	c.end = connectionEnd{err: err}
	if splitter != nil {
		_ = c.withRecovery(func() error {
			splitter.Abandon()
			return nil
		})
	}
	if errors.Is(err, errPanic) {
		c.recorder.sender.RecordLost(event.LostPanic)
	}
	c.reportUnsplit(unsplitReason(err))
}

// split passes the chunks to splitter until the connection ends. It returns an error if it has to stop before that.
func (c *connection) split(splitter *multiplex.Splitter) error {
	for {
		batch, end := c.queue.take()
		for _, chunk := range batch {
			c.current = chunk
			if err := splitter.Write(chunk.direction, chunk.data); err != nil {
				return err
			}
		}
		c.current.data = nil
		if end == nil {
			continue
		}
		if end.err != nil {
			return end.err
		}

		c.end = *end
		// On a WebSocket, the side that sent the first Close frame ended the connection, whichever socket closed first.
		if direction, isClosed := splitter.FirstClose(); isClosed {
			c.end.isByClient = direction == multiplex.FromClient
		}
		c.current = chunk{passedAt: end.endedAt, config: c.recorder.configs.current()}
		err := splitter.Close(end.ending)
		if end.ending == multiplex.Broken && !c.hasExchanges {
			c.recordFailedCall()
		}
		return err
	}
}

// withRecovery returns errPanic if fn panics.
func (c *connection) withRecovery(fn func() error) (err error) {
	defer func() {
		if recover() != nil {
			c.recorder.panics.Log("recovered from a panic while splitting a connection; its further messages are not logged")
			err = errPanic
		}
	}()
	return fn()
}

// unsplitReason returns the event.Unsplit* reason for the error that has stopped the watching.
func unsplitReason(err error) string {
	switch {
	case errors.Is(err, multiplex.ErrUnknownProtocol):
		return event.UnsplitProtocol
	case errors.Is(err, multiplex.ErrMemoryLimit):
		return event.UnsplitMemory
	default:
		return event.UnsplitFrame
	}
}

// omittedReason returns the event.Omitted* reason of a response that was not seen to its end.
func omittedReason(unsplitReason string) string {
	if unsplitReason == event.UnsplitMemory {
		return event.OmittedMemory
	}
	return event.OmittedEncoding
}

// reportUnsplit logs the request that opened the connection, with reason in the unsplit attribute. This tells
// subscribers that messages on the connection were not logged individually.
func (c *connection) reportUnsplit(reason string) {
	if c.unsplitReasons[reason] {
		return
	}
	x := c.startExchange(c.opening, c.openedAt, func() time.Time { return c.openedAt })
	if x == nil {
		return
	}
	c.countUnsplit(reason)

	x.response.IsHandshake = true
	x.requestBody.Unsplit = reason
	x.onRequestRead(nil, io.EOF)
	if response := c.response.Load(); response != nil && response.StatusCode == http.StatusSwitchingProtocols {
		x.onResponseHeaders(&response.Response)
	} else {
		x.onResponseHeaders(&http.Response{StatusCode: http.StatusOK})
		x.abandonResponse(omittedReason(reason))
	}
	x.finish(nil)
}

func (c *connection) countUnsplit(reason string) {
	if !c.unsplitReasons[reason] {
		c.unsplitReasons[reason] = true
		context.AfterFunc(c.opening.Context(), c.recorder.unsplit.record(reason))
	}
}

// recordFailedCall sends events for a gRPC call that has failed before its first request, as for a wrong credential.
func (c *connection) recordFailedCall() {
	if x := c.startExchange(c.opening, c.openedAt, func() time.Time { return c.end.endedAt }); x != nil {
		c.interrupt(x, false)
	}
}

// interrupt finishes an exchange that was still open when the connection ended, with the connection's final status.
func (c *connection) interrupt(x *exchange, isAnswered bool) {
	response := c.response.Load()
	if !isAnswered && response != nil && response.StatusCode != http.StatusSwitchingProtocols {
		x.onResponseHeaders(&response.Response)
	}
	if c.end.trailer != nil {
		x.onResponseRead(nil, io.EOF)
	}
	x.hasClientLeft.Store(c.end.isByClient)
	x.finish(c.end.trailer)
}

// startExchange starts an exchange with the settings of the current chunk, and with now as its clock. It returns nil
// if the exchange is filtered or shed.
func (c *connection) startExchange(request *http.Request, receivedAt time.Time, now func() time.Time) *exchange {
	x := c.recorder.startExchange(request, c.current.config, receivedAt)
	if x != nil {
		x.now = now
		x.cancelUpstream = func() {} // The connection outlives its exchanges.
		c.recorder.registry.track(x)
	}
	return x
}

// StartExchange implements multiplex.Observer.
func (c *connection) StartExchange(request *multiplex.Message) multiplex.Exchange {
	c.hasExchanges = true
	s := &splitExchange{connection: c, activeAt: c.current.passedAt}
	s.exchange = c.startExchange(c.request, s.activeAt, func() time.Time { return s.activeAt })
	if s.exchange == nil {
		return ignoredExchange{}
	}

	if request == nil {
		c.countUnsplit(event.UnsplitPairing)
		s.exchange.skipRequest()
	} else {
		s.exchange.onRequestMessage(request)
	}
	return s
}

// SkipMessage implements multiplex.Observer.
func (c *connection) SkipMessage() {
	c.reportUnsplit(event.UnsplitProtocol)
}

// MaxPayloadBytes implements multiplex.Observer.
func (c *connection) MaxPayloadBytes() int64 {
	if c.recorder.limiter.Exceeds(memory.LargeBodyUsage) {
		return c.current.config.MaxPayloadBytes
	}
	return c.recorder.largeBodies.largestBody(c.current.config)
}

// Retain implements multiplex.Observer. It reserves size more bytes until the connection ends, if they fit.
func (c *connection) Retain(size int) bool {
	return c.retained.Resize(max(c.retained.Bytes(), minQueueBytes) + int64(size))
}

// IsMemoryShort implements multiplex.Observer.
func (c *connection) IsMemoryShort() bool {
	return c.recorder.limiter.Exceeds(memory.ConnectionShortageUsage)
}
