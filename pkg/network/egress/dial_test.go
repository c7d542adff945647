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

// A name can resolve to anything, so the check applies to the resolved address.
func TestCheckAddress(t *testing.T) {
	tests := []struct {
		host    string
		address string
		wantErr error
	}{
		{host: "127.0.0.1", address: "127.0.0.1:80"},
		{host: "localhost", address: "[::1]:80"},
		{host: "sink.example", address: "10.0.0.1:80"},
		{host: "sink.example", address: "127.0.0.1:80", wantErr: ErrForbiddenAddress},
		{host: "sink.example", address: "[::ffff:127.0.0.1]:80", wantErr: ErrForbiddenAddress},
		{host: "sink.example", address: "169.254.169.254:80", wantErr: ErrForbiddenAddress},
		{host: "169.254.169.254", address: "169.254.169.254:80", wantErr: ErrForbiddenAddress},
		{host: "sink.example", address: "[fe80::1%lo]:80", wantErr: ErrForbiddenAddress},
		{host: "sink.example", address: "100.100.100.200:80", wantErr: ErrForbiddenAddress},
		{host: "sink.example", address: "[fd00:ec2::254]:80", wantErr: ErrForbiddenAddress},
		{host: "sink.example", address: "0.0.0.0:80", wantErr: ErrForbiddenAddress},
		{host: "localhost", address: "224.0.0.1:80", wantErr: ErrForbiddenAddress},
	}
	for _, test := range tests {
		err := checkAddress(test.address, IsLoopback(test.host))
		if !errors.Is(err, test.wantErr) {
			t.Errorf("host %s resolved to %s: got error %v, want %v", test.host, test.address, err, test.wantErr)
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

	tests := []struct {
		host    string
		wantErr error
	}{
		{host: "localhost"},
		{host: "127.0.0.1"},
		{host: "0.0.0.0", wantErr: ErrForbiddenAddress},
	}
	for _, test := range tests {
		conn, err := Dial(t.Context(), "tcp", net.JoinHostPort(test.host, port))
		if err == nil {
			conn.Close()
		}
		if !errors.Is(err, test.wantErr) {
			t.Errorf("Dial(%s) error = %v, want %v", test.host, err, test.wantErr)
		}
	}
}
