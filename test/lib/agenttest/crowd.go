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

// spareFiles is enough for the listeners, logs and data files of a test.
const spareFiles = 200

// HoldConnections opens count connections from the loopback address source, sends prefix on each, and leaves them open
// until the test ends. It skips the test on a system that does not have that address, such as macOS.
func HoldConnections(t testing.TB, source, address string, count int, prefix string) []net.Conn {
	t.Helper()
	requireOpenFiles(t, 2*count+spareFiles) // The server may be in this process too.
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

// requireOpenFiles fails the test if the process may not open count files. Go has already raised the soft limit as far
// as the hard limit allows.
func requireOpenFiles(t testing.TB, count int) {
	t.Helper()
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal("failed to read RLIMIT_NOFILE:", err)
	}
	if limit.Cur < uint64(count) {
		t.Fatalf("this test needs %d open files, but the limit is %d: raise the hard limit (ulimit -Hn)", count, limit.Cur)
	}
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
