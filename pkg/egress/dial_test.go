/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package egress

import (
	"errors"
	"net"
	"testing"
)

// TestForbiddenAddresses: a name may resolve to anything, so the address itself is checked.
func TestForbiddenAddresses(t *testing.T) {
	for _, test := range []struct {
		host, resolved string
		allowed        bool
	}{
		{"127.0.0.1", "127.0.0.1:80", true},
		{"localhost", "[::1]:80", true},
		{"receiver.example", "10.0.0.1:80", true},
		{"receiver.example", "127.0.0.1:80", false},
		{"receiver.example", "[::ffff:127.0.0.1]:80", false},
		{"receiver.example", "169.254.169.254:80", false},
		{"169.254.169.254", "169.254.169.254:80", false},
		{"receiver.example", "[fe80::1%lo]:80", false},
		{"receiver.example", "100.100.100.200:80", false},
		{"receiver.example", "[fd00:ec2::254]:80", false},
		{"receiver.example", "0.0.0.0:80", false},
		{"localhost", "224.0.0.1:80", false},
	} {
		err := check(test.resolved, IsLoopback(test.host))
		if test.allowed && err != nil || !test.allowed && !errors.Is(err, ErrForbiddenAddress) {
			t.Errorf("%s at %s: %v", test.host, test.resolved, err)
		}
	}
}

func TestDial(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	for host, allowed := range map[string]bool{"localhost": true, "127.0.0.1": true, "0.0.0.0": false} {
		connection, err := Dial(t.Context(), "tcp", net.JoinHostPort(host, port))
		if err == nil {
			connection.Close()
		}
		if allowed && err != nil || !allowed && !errors.Is(err, ErrForbiddenAddress) {
			t.Errorf("%s: %v", host, err)
		}
	}
}
