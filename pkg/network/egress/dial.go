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
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	// ConnectTimeout is how long Dial waits for a connection.
	ConnectTimeout = 5 * time.Second
	// nextAddressDelay is the Connection Attempt Delay of Happy Eyeballs (RFC 8305), with net.Dialer's value.
	nextAddressDelay = 300 * time.Millisecond
)

// forbiddenNetworks reach the local host or a cloud metadata service, which hands out the node's credentials to any
// local process. A user who can configure a sink must not be able to reach them. An address that is merely unusual does
// not belong here: GKE and Istio give Services addresses in the reserved 240.0.0.0/4.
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

// Dial is like net.Dialer.DialContext for TCP, but does not connect to forbidden networks. Loopback addresses are
// allowed only if IsLoopback is true for the host in address. The check runs after name resolution, so DNS cannot
// bypass it.
//
// Each of the host's addresses has five seconds to accept. Only ctx and the resolver's own timeouts limit the lookup:
// a resolver waits 5 s before it asks again, for each search domain, so a timeout here could end every lookup early.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	check := func(resolvedAddress string) error { return checkAddress(resolvedAddress, IsLoopback(host)) }
	return dial(ctx, network, address, ConnectTimeout, check)
}

// DialTrusted is like Dial, but connects to any address, and gives each address timeout to accept.
func DialTrusted(ctx context.Context, network, address string, timeout time.Duration) (net.Conn, error) {
	return dial(ctx, network, address, timeout, func(string) error { return nil })
}

// dial connects from a port on which a server of the same pod can still listen. See yieldLocalPort.
func dial(
	ctx context.Context, network, address string, timeout time.Duration, check func(string) error,
) (net.Conn, error) {
	dialer := net.Dialer{Timeout: timeout}
	dialer.Control = func(_, resolvedAddress string, socket syscall.RawConn) error {
		if err := check(resolvedAddress); err != nil {
			return err
		}
		return socket.Control(yieldLocalPort)
	}
	conn, err := lookUpAndDial(ctx, &dialer, network, address)
	if tcpConn, isTCP := conn.(*net.TCPConn); isTCP {
		_ = tcpConn.SetLinger(-1) // Undo yieldLocalPort's SO_LINGER, so that the connection ends without a reset.
	}
	return conn, err
}

// lookUpAndDial is like dialer.DialContext, but the dialer's timeout does not include the lookup. It tries the next
// address as soon as one has failed or has been silent for nextAddressDelay. If all fail, it returns the error of the
// first, which the resolver prefers.
func lookUpAndDial(ctx context.Context, dialer *net.Dialer, network, address string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(address) // The dialer reports an invalid address.
	if host == "" || net.ParseIP(host) != nil {
		return dialer.DialContext(ctx, network, address)
	}
	ips, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conns := make([]net.Conn, len(ips))
	errs := make([]error, len(ips))
	var attempts sync.WaitGroup
	for i, ip := range ips {
		hasEnded := make(chan struct{})
		attempts.Go(func() {
			defer close(hasEnded)
			conns[i], errs[i] = dialer.DialContext(ctx, network, net.JoinHostPort(ip.String(), port))
			if errs[i] == nil {
				cancel() // The other attempts end at once, and later ones open no socket.
			}
		})
		select {
		case <-hasEnded:
		case <-time.After(nextAddressDelay):
		}
	}
	attempts.Wait()

	conns = slices.DeleteFunc(conns, func(conn net.Conn) bool { return conn == nil })
	if len(conns) == 0 {
		return nil, errs[0]
	}
	for _, spare := range conns[1:] {
		spare.Close()
	}
	return conns[0], nil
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
