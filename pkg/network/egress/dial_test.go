/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package egress

import (
	"context"
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/sidenote-dev/sidenote/test/lib/dnstest"
)

func init() {
	net.DefaultResolver = dnstest.NewResolver(map[string]dnstest.Host{
		"loopback.example": {Addresses: []string{"127.0.0.1"}},
		"headless.example": {Addresses: []string{"127.0.0.2", "127.0.0.3", "127.0.0.4", "127.0.0.1", "127.0.0.5"}},
		"slow.example":     {Addresses: []string{"127.0.0.1"}, Delay: 2 * time.Second},
	})
}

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
		{host: "sink.example", address: "240.10.0.10:80"},
		{host: "sink.example", address: "240.240.0.1:80"},
		{host: "sink.example", address: "100.64.0.1:80"},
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
		{host: "loopback.example", wantErr: ErrForbiddenAddress},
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

func TestLookUpAndDial(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	othersAreSilent := func(ctx context.Context, _, address string, _ syscall.RawConn) error {
		if !strings.HasPrefix(address, "127.0.0.1:") {
			<-ctx.Done()
		}
		return ctx.Err()
	}

	for name, test := range map[string]struct {
		host, port string
		timeout    time.Duration
		wantReason Reason
	}{
		"the timeout excludes the lookup":     {host: "slow.example", port: port, timeout: time.Second},
		"silent addresses are not waited for": {host: "headless.example", port: port},
		"the first address gives the error": {
			host: "headless.example", port: "0", timeout: time.Second, wantReason: ReasonTimeout,
		},
		"unknown name": {host: "unknown.example", port: port, wantReason: ReasonDNS},
	} {
		dialer := &net.Dialer{Timeout: test.timeout, ControlContext: othersAreSilent}
		conn, err := lookUpAndDial(t.Context(), dialer, "tcp", net.JoinHostPort(test.host, test.port))
		var reason Reason
		if err == nil {
			conn.Close()
		} else {
			reason = Classify(err)
		}
		if reason != test.wantReason {
			t.Errorf("%s: got the error %v, want the reason %q", name, err, test.wantReason)
		}
	}
}
