/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import (
	"net"

	"golang.org/x/sys/unix"
)

// skipTimeWait makes the kernel free the socket's port as soon as the peer has acknowledged its FIN. The peer reads the
// end of its input, as after any close. See TCP_LINGER2 in tcp(7). If the kernel refuses the option, the port waits.
//
// SO_LINGER would free the port too, but the peer would read a reset. TorchServe 0.12 logs that as an error, and
// Flask 3.1 skips the work that follows its response.
func skipTimeWait(socket *net.TCPConn) {
	rawSocket, err := socket.SyscallConn()
	if err != nil {
		return
	}
	_ = rawSocket.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_LINGER2, -1)
	})
}
