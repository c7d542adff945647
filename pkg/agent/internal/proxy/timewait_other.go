//go:build !linux

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import "net"

// skipTimeWait does nothing, because only Linux can skip TIME_WAIT without a reset that the peer reads.
func skipTimeWait(*net.TCPConn) {}
