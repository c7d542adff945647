/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agenttest

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
)

// HoldConnections opens count connections from the loopback address source, sends prefix on each, and leaves them open
// until the test ends. It skips the test on a system that does not have that address, such as macOS.
func HoldConnections(t testing.TB, source, address string, count int, prefix string) []net.Conn {
	t.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}, Control: shareLocalPort}
	conns := make([]net.Conn, count)
	for i := range conns {
		conn, err := dialer.Dial("tcp", address)
		if errors.Is(err, syscall.EADDRNOTAVAIL) {
			t.Skipf("cannot connect from %s: %v", source, err)
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		_, _ = io.WriteString(conn, prefix) // The server may already have closed the connection.
		conns[i] = conn
	}
	return conns
}

// shareLocalPort sets SO_REUSEADDR. The kernel can pick a port that another test has reserved on 127.0.0.1, and without
// this option that test's server could not listen on all addresses.
func shareLocalPort(_, _ string, conn syscall.RawConn) error {
	var optionErr error
	err := conn.Control(func(fd uintptr) {
		optionErr = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	})
	return errors.Join(err, optionErr)
}
