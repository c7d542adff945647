/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package egress has the rules for what leaves Sidenote: where it may connect to, and how an address is made.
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

// dialTimeout bounds the time until a connection is open.
const dialTimeout = 5 * time.Second

// forbidden are the networks that no receiver is in. Some have services that give a machine's credentials to
// any of its processes: whoever may name a receiver must not reach those.
var forbidden = []netip.Prefix{
	netip.MustParsePrefix("169.254.0.0/16"), // link-local, with most metadata services
	netip.MustParsePrefix("fe80::/10"),
	netip.MustParsePrefix("100.100.100.200/32"), // Alibaba Cloud's metadata service
	netip.MustParsePrefix("168.63.129.16/32"),   // Azure's
	netip.MustParsePrefix("192.0.0.192/32"),     // Oracle Cloud's
	netip.MustParsePrefix("fd00:ec2::/32"),      // AWS's
	netip.MustParsePrefix("fd20:ce::254/128"),   // Google Cloud's
	netip.MustParsePrefix("0.0.0.0/8"),          // this machine
	netip.MustParsePrefix("::/128"),
	netip.MustParsePrefix("224.0.0.0/3"), // multicast
	netip.MustParsePrefix("ff00::/8"),
}

// ErrForbiddenAddress says that a host's name leads to an address that Sidenote doesn't connect to.
var ErrForbiddenAddress = errors.New("the name leads to an address that Sidenote never calls: a metadata service, or this machine under another name than localhost")

// IsLoopback reports whether a host's name itself says that it is this machine.
func IsLoopback(host string) bool {
	named, _ := netip.ParseAddr(host)
	return host == "localhost" || strings.HasSuffix(host, ".localhost") || named.Unmap().IsLoopback()
}

// Dial connects to the host and port of a URL, but not to forbidden networks, whatever the name resolves to. The
// loopback is forbidden, too, unless the URL itself names it.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	d := net.Dialer{Timeout: dialTimeout, Control: func(_, resolved string, _ syscall.RawConn) error {
		return check(resolved, IsLoopback(host))
	}}
	return d.DialContext(ctx, network, address)
}

// check returns ErrForbidden if nothing may connect to an address.
func check(resolved string, loopback bool) error {
	to, err := netip.ParseAddrPort(resolved)
	address := to.Addr().WithZone("").Unmap()
	if err != nil || address.IsLoopback() && !loopback {
		return ErrForbiddenAddress
	}
	for _, network := range forbidden {
		if network.Contains(address) {
			return ErrForbiddenAddress
		}
	}
	return nil
}
