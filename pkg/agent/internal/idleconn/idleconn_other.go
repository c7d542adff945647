//go:build !unix

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package idleconn

import (
	"errors"
	"net"
	"os"
	"time"
)

// Write is like that of Unix, but its check takes a millisecond: Go reads no socket whose deadline has passed. On these
// platforms, the agent is used only for development.
func Write(conn net.Conn, deadline time.Time, write func() error) error {
	_ = conn.SetReadDeadline(time.Now().Add(time.Millisecond)) // If this fails, so does the read.
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) || conn.SetReadDeadline(deadline) != nil {
		return ErrStale
	}
	return write()
}
