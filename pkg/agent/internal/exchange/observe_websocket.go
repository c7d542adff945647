/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/agent/internal/h2relay"
	"github.com/sidenote-dev/sidenote/pkg/payload/multiplex"
)

// isWebSocketConnect reports whether a request opens a WebSocket within an HTTP/2 stream (RFC 8441).
func isWebSocketConnect(request *http.Request) bool {
	return request.Method == http.MethodConnect && strings.EqualFold(request.Header.Get(":protocol"), "websocket")
}

// relayedWebSocket is the h2relay.Observer of a WebSocket within an HTTP/2 stream. The client's frames wait in the
// connection's queue until the server has answered the handshake. If the server rejects the handshake, the frames are
// discarded, and the handshake is logged as an ordinary exchange.
type relayedWebSocket struct {
	connection *connection
	decision   sync.Once
	// rejection observes the handshake if the server has not accepted it.
	rejection h2relay.Observer
}

func (r *Recorder) observeWebSocket(request *http.Request) *relayedWebSocket {
	c := r.newConnection(request, r.now(), contentTypeJSON, contentTypeEventStream)
	return &relayedWebSocket{connection: c, rejection: ignoredExchange{}}
}

func (s *relayedWebSocket) OnRequestData(chunk []byte, err error) {
	defer s.connection.recoverObserver()
	s.connection.onData(multiplex.FromClient, chunk)
	s.connection.queue.flush() // See webSocketTap.Write.
	if errors.Is(err, io.EOF) {
		s.connection.hasClientLeft.Store(true)
	}
}

func (s *relayedWebSocket) OnResponseHeader(response *http.Response) {
	defer s.connection.recoverObserver()
	if response.StatusCode/100 == 2 {
		s.decision.Do(func() { s.connection.acceptWebSocket(response.Header) })
		return
	}
	s.decision.Do(s.reject)
	s.rejection.OnResponseHeader(response)
}

func (s *relayedWebSocket) OnResponseData(chunk []byte) {
	defer s.connection.recoverObserver()
	s.connection.onData(multiplex.FromServer, chunk)
	s.rejection.OnResponseData(chunk)
}

func (s *relayedWebSocket) OnEnd(trailer http.Header, err error) {
	defer s.connection.recoverObserver()
	s.decision.Do(s.reject)
	s.rejection.OnEnd(trailer, err)
	if s.connection.opening.Context().Err() != nil {
		s.connection.cancel()
	} else {
		s.connection.stop()
	}
}

func (s *relayedWebSocket) reject() {
	c := s.connection
	c.queue.discard()
	c.opening.ContentLength = 0
	s.rejection = c.recorder.observeExchange(c.opening, c.openedAt)
}
