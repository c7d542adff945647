/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package progress tells a slow client from one that has stopped reading.
package progress

import (
	"net"
	"sync"
	"time"
)

const (
	// StallTimeout is how long a client must make no progress to be stalled. It leaves two thirds of a pod's default
	// grace period for delivering events.
	StallTimeout = 10 * time.Second
	// CheckInterval is how often a caller should check a Meter.
	CheckInterval = 250 * time.Millisecond
)

// Meter measures for how long a client has read nothing. The client makes progress when its TCP stack acknowledges
// bytes from the socket's send queue, or when it sends an HTTP/2 WINDOW_UPDATE. A PING does not count.
//
// A blocked write does not show that the client has stopped reading. The kernel resumes the write only after a third of
// the send queue has drained, which can be more than a megabyte. A Meter is safe for concurrent use.
type Meter struct {
	socket net.Conn

	// mu guards the fields below.
	mu          sync.Mutex
	queuedBytes int
	progressAt  time.Time
}

// NewMeter returns the Meter of a TCP connection. Only Linux reveals its send queue. Elsewhere, only Reset counts.
func NewMeter(socket net.Conn) *Meter {
	return &Meter{socket: socket, progressAt: time.Now()}
}

// Reset restarts the measurement. Call it when the client sends a WINDOW_UPDATE, and when a response ends, so that the
// client has the whole StallTimeout to read the rest.
func (m *Meter) Reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.progressAt = time.Now()
}

// Check returns for how long the client has made no progress, and whether it has data to acknowledge.
func (m *Meter) Check() (silence time.Duration, hasQueuedData bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if queuedBytes := sendQueueBytes(m.socket); queuedBytes != m.queuedBytes {
		m.queuedBytes, m.progressAt = queuedBytes, time.Now()
	}
	return time.Since(m.progressAt), m.queuedBytes > 0
}
