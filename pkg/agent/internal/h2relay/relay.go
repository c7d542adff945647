/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package h2relay copies HTTP/2 connections byte for byte between clients and the model server, and reports the
// requests and responses that pass. It writes no frame of its own, so settings, flow control, resets, pings and GOAWAY
// are between the two peers, as they are without the agent. The peers also judge violations of the protocol.
//
// Each direction of a connection has one goroutine, with three layers: a forwarder copies the bytes, a frameReader
// decodes them, and the connection passes the frames of each stream to its Observer.
package h2relay

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/progress"
)

// minStreamBytes is what a stream counts toward the memory of a Relay, unless its header list is larger.
const minStreamBytes = 10 << 10

// ErrUndecodable ends a connection whose requests could otherwise reach the model server without being logged.
var ErrUndecodable = errors.New("cannot decode an HTTP/2 frame, or its header list exceeds 1 MiB")

// Recorder gets each request when its header passes. The request has no Body, and its ContentLength is 0 or -1, because
// only END_STREAM ends a body. The methods must be safe for concurrent use, and must neither block nor panic.
type Recorder interface {
	// Observe returns the Observer for the rest of the stream.
	Observe(*http.Request) Observer
	// Shed is called instead of Observe if the Relay has no memory for another stream. The stream passes all the same.
	Shed(*http.Request)
}

// Observer records one stream, under the same rules as a Recorder. A chunk is valid only during the call. The two
// directions run concurrently, so another method can still be called after OnEnd.
type Observer interface {
	// OnRequestData gets io.EOF at the end of the request, and otherwise nil.
	OnRequestData(chunk []byte, err error)
	// OnResponseHeader is called at most once, and before OnResponseData. The response has no Body.
	OnResponseHeader(response *http.Response)
	OnResponseData(chunk []byte)
	// OnEnd is called once, with an error unless the response is complete. The request's context is done before the
	// call if the client has left, and otherwise after it.
	OnEnd(trailer http.Header, err error)
}

// Relay serves any number of connections. It is safe for concurrent use.
type Relay struct {
	recorder Recorder
	// streamMemory counts the bytes of the observed streams of all connections.
	streamMemory *memory.Limiter
	openStreams  atomic.Int64
	totalStreams atomic.Uint64
	// connections has each open *connection as a key.
	connections sync.Map
}

// New returns a Relay that observes as many streams at a time as fit into streamMemory, at 10 KiB or more for each.
func New(recorder Recorder, streamMemory *memory.Limiter) *Relay {
	return &Relay{recorder: recorder, streamMemory: streamMemory}
}

// Serve relays until either peer closes its connection or ctx is done. fromClient reads client from its preface on.
// After the model server's end, Serve waits until the client closes too, or is stalled according to meter.
// The caller closes both connections. The only error is ErrUndecodable.
func (r *Relay) Serve(ctx context.Context, client, model net.Conn, fromClient io.Reader, meter *progress.Meter) error {
	c := &connection{
		relay:          r,
		ctx:            ctx,
		client:         client,
		model:          model,
		meter:          meter,
		streams:        map[uint32]*stream{},
		lastAcceptedID: maxStreamID,
		idleSince:      time.Now(),
	}
	r.connections.Store(c, nil)
	defer r.connections.Delete(c)
	return c.run(fromClient)
}

// OpenStreams returns the number of open streams, without those that were shed.
func (r *Relay) OpenStreams() int { return int(r.openStreams.Load()) }

// TotalStreams returns the number of streams that clients have opened.
func (r *Relay) TotalStreams() uint64 { return r.totalStreams.Load() }

// EndAll ends each connection as if the model server had closed it. Frames that were observed still reach the client.
func (r *Relay) EndAll() {
	r.end(func(*connection) bool { return true })
}

// EndIdle does the same to the connections that have had no open stream for minIdle, and returns their number.
func (r *Relay) EndIdle(minIdle time.Duration) int {
	return r.end(func(c *connection) bool { return c.isIdleFor(minIdle) })
}

func (r *Relay) end(isSelected func(*connection) bool) (count int) {
	for key := range r.connections.Range {
		if c := key.(*connection); isSelected(c) && !c.isEnding.Swap(true) {
			_ = c.model.SetReadDeadline(time.Now())
			count++
		}
	}
	return count
}
