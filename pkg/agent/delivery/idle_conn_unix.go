//go:build unix

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"syscall"
	"time"
)

// ifSilent writes a request, and waits until its response begins. It returns errUnfit instead if anything has come on the
// connection since its last response: its end, or a response that no event asked for. The caller has set the deadline.
func ifSilent(connection net.Conn, deadline time.Time, write func() error) error {
	var rest [1]byte
	if secured, ok := connection.(*tls.Conn); ok {
		// TLS returns buffered data even after the deadline.
		_ = secured.SetReadDeadline(time.Unix(1, 0))
		if _, err := secured.Read(rest[:]); !errors.Is(err, os.ErrDeadlineExceeded) || secured.SetReadDeadline(deadline) != nil {
			return errUnfit
		}
		connection = secured.NetConn()
	}
	raw, err := connection.(syscall.Conn).SyscallConn()
	if err != nil {
		return err
	}
	// The runtime waits only after a read that finds nothing. The check for silence is that read, which saves a system call.
	isWritten := false
	waited := raw.Read(func(descriptor uintptr) (done bool) {
		if isWritten {
			return true
		}
		if _, err = syscall.Read(int(descriptor), rest[:]); errors.Is(err, syscall.EAGAIN) {
			isWritten, err = true, write()
		} else {
			err = errUnfit
		}
		return err != nil
	})
	return cmp.Or(err, waited)
}
