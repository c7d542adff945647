/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package freeport finds ports for servers that start later.
package freeport

import (
	"fmt"
	"io"
	"net"
	"runtime"
	"syscall"
)

// Reserve returns a loopback host:port that refuses connections until a server listens on it.
//
// A port that was merely closed could be given to any other test. Reserve leaves it in TIME_WAIT instead, so Linux
// does not assign it for a minute. A server can still request it with SO_REUSEADDR, which Go's listeners set.
func Reserve() (string, error) {
	// A child process has a copy of the listener from its fork to its exec, which would keep the port in use after the
	// return. On some other systems, package net takes this lock itself.
	if runtime.GOOS == "linux" {
		syscall.ForkLock.RLock()
		defer syscall.ForkLock.RUnlock()
	}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", fmt.Errorf("listen on a free port: %w", err)
	}
	defer listener.Close()
	address := listener.Addr().String()

	client, err := net.Dial("tcp", address)
	if err != nil {
		return "", fmt.Errorf("connect to %s: %w", address, err)
	}
	defer client.Close()
	server, err := listener.Accept()
	if err != nil {
		return "", fmt.Errorf("accept on %s: %w", address, err)
	}

	// The side that closes first enters TIME_WAIT.
	server.Close()
	if _, err := io.Copy(io.Discard, client); err != nil {
		return "", fmt.Errorf("wait for %s to close the connection: %w", address, err)
	}
	return address, nil
}
