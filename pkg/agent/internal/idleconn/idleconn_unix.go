//go:build unix

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package idleconn

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"syscall"
	"time"
)

// Write calls write, and waits until the connection is readable. It returns [ErrStale] without calling write if EOF or
// an unsolicited response has arrived since the previous response. deadline is the one that the caller has set on conn.
// write must neither read from conn nor close it.
func Write(conn net.Conn, deadline time.Time, write func() error) error {
	tcpConn := conn
	if tlsConn, ok := conn.(*tls.Conn); ok {
		if !isTLSBufferEmpty(tlsConn, deadline) {
			return ErrStale
		}
		tcpConn = tlsConn.NetConn()
	}
	rawConn, err := tcpConn.(syscall.Conn).SyscallConn()
	if err != nil {
		return err
	}

	// Before the runtime waits for a socket, it needs a read that returns EAGAIN. The idle check doubles as that read,
	// which saves a system call per request. Returning false from the callback waits until the socket is readable, and
	// then calls it again.
	var writeErr error
	hasWritten := false
	waitErr := rawConn.Read(func(fd uintptr) (done bool) {
		if hasWritten {
			return true
		}

		var buffer [1]byte
		if _, err := syscall.Read(int(fd), buffer[:]); !errors.Is(err, syscall.EAGAIN) {
			writeErr = ErrStale
			return true
		}

		hasWritten = true
		writeErr = write()
		return writeErr != nil
	})
	return cmp.Or(writeErr, waitErr)
}

// isTLSBufferEmpty reports whether the TLS layer has neither data nor a close alert buffered. If so, it restores the
// read deadline.
func isTLSBufferEmpty(conn *tls.Conn, deadline time.Time) bool {
	// With a deadline in the past, Read returns only what is already buffered.
	_ = conn.SetReadDeadline(time.Unix(1, 0))
	var buffer [1]byte
	if _, err := conn.Read(buffer[:]); !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	return conn.SetReadDeadline(deadline) == nil
}
