/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"fmt"
	"math"
	"net"
	"strconv"
)

const (
	// anyPort lets the operating system choose a free port.
	anyPort = 0
	// portSearchRange is how many consecutive ports listenLoopback tries.
	portSearchRange = 100
)

// listenLoopback listens on 127.0.0.1, on the first free port from firstPort upwards. It falls back to any free port.
func listenLoopback(firstPort int) (net.Listener, error) {
	if firstPort > anyPort {
		lastPort := min(firstPort+portSearchRange-1, math.MaxUint16)
		for port := firstPort; port <= lastPort; port++ {
			if listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port))); err == nil {
				return listener, nil
			}
		}
	}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("listen on the loopback interface: %w", err)
	}
	return listener, nil
}
