/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"sync/atomic"
	"syscall"
	"time"
)

// lastFramesDelay delays the write error of an upgraded connection. The tunnel ends at that error, and should first
// forward what the model server has sent last, such as a WebSocket's close code.
const lastFramesDelay = 100 * time.Millisecond

// modelSocket is the socket of a modelConn.
type modelSocket struct {
	upstreamConn
	isUpgraded atomic.Bool

	// The fields below belong to the goroutine that reads.

	// lastRead is the result of the latest Read, in the buffer of its caller.
	lastRead []byte
	// unread and unreadErr are what a shortcut has taken from the socket, and has left to net/http.
	unread    []byte
	unreadErr error
}

// Read first returns what a shortcut has left.
func (s *modelSocket) Read(p []byte) (n int, err error) {
	switch {
	case len(s.unread) > 0:
		n = copy(p, s.unread)
		if s.unread = s.unread[n:]; len(s.unread) == 0 {
			s.unread = nil // The stream may stay open for minutes.
		}
	case s.unreadErr != nil:
		err = s.unreadErr
	default:
		n, err = s.Conn.Read(p)
	}
	s.lastRead = p[:n]
	return n, err
}

// Write hides the errors of a closed peer only while an early response may be waiting. After an upgrade, the error is
// what ends the client's connection.
func (s *modelSocket) Write(p []byte) (int, error) {
	if !s.isUpgraded.Load() {
		return s.upstreamConn.Write(p)
	}
	n, err := s.Conn.Write(p)
	if err != nil {
		time.Sleep(lastFramesDelay)
	}
	return n, err
}

// SyscallConn implements [syscall.Conn].
func (s *modelSocket) SyscallConn() (syscall.RawConn, error) {
	return s.Conn.(syscall.Conn).SyscallConn()
}
