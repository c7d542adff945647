//go:build !unix

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"net"
	"time"
)

// ifSilent writes in any case. Only developers run an agent on such a system.
func ifSilent(_ net.Conn, _ time.Time, write func() error) error { return write() }
