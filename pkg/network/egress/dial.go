/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package egress protects Sidenote's outbound requests against server-side request forgery (SSRF). It restricts the
// IP addresses that can be dialed, and builds URLs from untrusted paths.
package egress

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"time"
)

const dialTimeout = 5 * time.Second

// forbiddenNetworks never contain a legitimate destination. Some of them host cloud metadata services, which hand out
// the node's credentials to any local process, so a user who can configure a sink must not be able to reach them.
var forbiddenNetworks = []netip.Prefix{
	netip.MustParsePrefix("169.254.0.0/16"),     // IPv4 link-local, used by most metadata services
	netip.MustParsePrefix("fe80::/10"),          // IPv6 link-local
	netip.MustParsePrefix("100.100.100.200/32"), // Alibaba Cloud metadata service
	netip.MustParsePrefix("168.63.129.16/32"),   // Azure platform services
	netip.MustParsePrefix("192.0.0.192/32"),     // Oracle Cloud metadata service
	netip.MustParsePrefix("fd00:ec2::/32"),      // AWS metadata service
	netip.MustParsePrefix("fd20:ce::254/128"),   // Google Cloud metadata service
	netip.MustParsePrefix("0.0.0.0/8"),          // IPv4 "this network", which reaches the local host
	netip.MustParsePrefix("::/128"),             // IPv6 unspecified address
	netip.MustParsePrefix("224.0.0.0/3"),        // IPv4 multicast and reserved
	netip.MustParsePrefix("ff00::/8"),           // IPv6 multicast
}

// ErrForbiddenAddress is wrapped by the error of Dial if the host resolves to an address that must not be dialed.
var ErrForbiddenAddress = errors.New("host resolves to a forbidden address, " +
	"such as a cloud metadata service or a loopback address under a name other than localhost")

// IsLoopback reports whether host is "localhost", a subdomain of it, or a literal loopback address. It does not
// resolve names.
func IsLoopback(host string) bool {
	if host == "localhost" || strings.HasSuffix(host, ".localhost") {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}

// Dial is like net.Dialer.DialContext with a timeout of five seconds, but does not connect to forbidden networks.
// Loopback addresses are allowed only if IsLoopback is true for the host in address. The check runs after name
// resolution, so DNS cannot bypass it.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	check := func(resolvedAddress string) error { return checkAddress(resolvedAddress, IsLoopback(host)) }
	return dial(ctx, net.Dialer{Timeout: dialTimeout}, network, address, check)
}

// DialTrusted is like Dial, but connects to any address, and has no timeout of its own.
func DialTrusted(ctx context.Context, network, address string) (net.Conn, error) {
	return dial(ctx, net.Dialer{}, network, address, func(string) error { return nil })
}

// dial connects from a port on which a server of the same pod can still listen. See yieldLocalPort.
func dial(ctx context.Context, dialer net.Dialer, network, address string, check func(string) error) (net.Conn, error) {
	dialer.Control = func(_, resolvedAddress string, socket syscall.RawConn) error {
		if err := check(resolvedAddress); err != nil {
			return err
		}
		return socket.Control(yieldLocalPort)
	}
	conn, err := dialer.DialContext(ctx, network, address)
	if tcpConn, isTCP := conn.(*net.TCPConn); isTCP {
		_ = tcpConn.SetLinger(-1) // Undo yieldLocalPort's SO_LINGER, so that the connection ends without a reset.
	}
	return conn, err
}

// checkAddress returns ErrForbiddenAddress if the resolved "ip:port" must not be dialed.
func checkAddress(resolvedAddress string, allowLoopback bool) error {
	addrPort, err := netip.ParseAddrPort(resolvedAddress)
	if err != nil {
		return ErrForbiddenAddress
	}

	ip := addrPort.Addr().WithZone("").Unmap()
	if ip.IsLoopback() && !allowLoopback {
		return ErrForbiddenAddress
	}
	for _, network := range forbiddenNetworks {
		if network.Contains(ip) {
			return ErrForbiddenAddress
		}
	}
	return nil
}
