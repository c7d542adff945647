/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package membudget

import (
	"sync"
	"sync/atomic"
	"time"
)

// A client is slow once its transfer falls more than gracePeriod behind a rate of minBytesPerSecond.
const (
	gracePeriod       = 5 * time.Second
	minBytesPerSecond = 1 << 20
)

// client tracks how long a request waits for its client. The zero value is for work without a client.
type client struct {
	hasResponded atomic.Bool

	mu sync.Mutex
	// delay is how far the client is behind minBytesPerSecond.
	delay time.Duration
	// slowAt is when the client becomes slow. It is zero unless the server is waiting for it.
	slowAt time.Time
	// setDeadline interrupts the blocked read or write.
	setDeadline func(time.Time) error
}

// AwaitWrite calls write, which sends some bytes of the response. If the client is slow, and another request needs the
// memory, setDeadline is called to end the wait.
func (l *Lease) AwaitWrite(bytes int, setDeadline func(time.Time) error, write func() (int, error)) (int, error) {
	l.hasResponded.Store(true)
	return l.await(bytes, setDeadline, write)
}

// AwaitRead is [Lease.AwaitWrite] for reading from the client.
func (l *Lease) AwaitRead(setDeadline func(time.Time) error, read func() (int, error)) (int, error) {
	return l.await(0, setDeadline, read)
}

// await runs transfer, a blocking read from or write to the client, and tracks how far the client lags.
func (c *client) await(bytes int, setDeadline func(time.Time) error, transfer func() (int, error)) (int, error) {
	transferTime := func(bytes int) time.Duration { return time.Duration(bytes) * time.Second / minBytesPerSecond }

	start := time.Now()
	c.mu.Lock()
	c.slowAt = start.Add(gracePeriod + transferTime(bytes) - c.delay)
	c.setDeadline = setDeadline
	c.mu.Unlock()

	n, err := transfer()

	c.mu.Lock()
	defer c.mu.Unlock()
	c.slowAt = time.Time{}
	c.delay = max(c.delay+time.Since(start)-transferTime(n), 0)
	return n, err
}

func (c *client) disconnectIfSlow() (isSlow bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.slowAt.IsZero() || now.Before(c.slowAt) {
		return false
	}
	c.slowAt = time.Time{}
	_ = c.setDeadline(now) // It fails only if there is no connection to wait for.
	return true
}
