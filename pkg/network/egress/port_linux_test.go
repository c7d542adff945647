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

	"github.com/sidenote-dev/sidenote/pkg/network/egress"
)

// The kernel may give a connection the port of a model server that is down.
func TestServerCanListenOnThePortOfAConnection(t *testing.T) {
	dials := map[string]func(context.Context, string, string) (net.Conn, error){
		"Dial":        egress.Dial,
		"DialTrusted": egress.DialTrusted,
	}
	for name, dial := range dials {
		t.Run(name, func(t *testing.T) {
			peer, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer peer.Close()

			// Another process may have a connection from the same port, so one success is enough.
			var listenErr error
			for range 20 {
				conn, err := dial(t.Context(), "tcp", peer.Addr().String())
				if err != nil {
					t.Fatal(err)
				}
				var server net.Listener
				server, listenErr = net.Listen("tcp", conn.LocalAddr().String())
				conn.Close()
				if listenErr == nil {
					server.Close()
					break
				}
			}
			if listenErr != nil {
				t.Errorf("the server cannot listen: %v", listenErr)
			}

			accepted, err := peer.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer accepted.Close()
			if _, err := io.ReadAll(accepted); err != nil {
				t.Errorf("got the error %v, want a connection that ends without a reset", err)
			}
		})
	}
}
