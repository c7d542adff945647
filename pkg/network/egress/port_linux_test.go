/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package egress_test

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

// The kernel may give a connection the port of a model server that is down.
func TestServerCanListenOnThePortOfAConnection(t *testing.T) {
	dials := map[string]dialFunc{
		"Dial": egress.Dial,
		"DialTrusted": func(ctx context.Context, network, address string) (net.Conn, error) {
			return egress.DialTrusted(ctx, network, address, time.Minute)
		},
	}
	for name, dial := range dials {
		t.Run(name, func(t *testing.T) {
			// Another process may have a connection from the same port, so one success is enough. On a busy machine, most
			// ports have one in TIME_WAIT.
			var err error
			for range 1000 {
				if err = listenOnPortOfConnection(t, dial); err == nil {
					return
				}
			}
			t.Errorf("the server cannot listen: %v", err)
		})
	}
}

type dialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// listenOnPortOfConnection returns the error of that listen. Each call dials a new peer, because Linux gives
// neighboring ports to the connections to one peer, and another process may have used that whole range.
func listenOnPortOfConnection(t *testing.T, dial dialFunc) error {
	peer, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	conn, err := dial(t.Context(), "tcp", peer.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	server, listenErr := net.Listen("tcp", conn.LocalAddr().String())
	conn.Close()
	if listenErr != nil {
		return listenErr
	}
	server.Close()

	accepted, err := peer.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	if _, err := io.ReadAll(accepted); err != nil {
		t.Errorf("got the error %v, want a connection that ends without a reset", err)
	}
	return nil
}
