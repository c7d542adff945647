/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package egress

import "syscall"

// yieldLocalPort prepares a socket that is about to connect. While a model server is down, the kernel may give the
// socket that server's port, such as 50052, if the port is in ip_local_port_range.
//
// SO_REUSEADDR lets the model server listen there all the same. A dial of the closed port itself then connects to its
// own socket, which Go closes. SO_LINGER keeps that socket from holding the port for a minute, in TIME_WAIT.
func yieldLocalPort(fd uintptr) {
	// The connection works without either option.
	_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	_ = syscall.SetsockoptLinger(int(fd), syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1})
}
