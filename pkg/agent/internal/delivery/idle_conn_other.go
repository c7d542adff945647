//go:build !unix

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"net"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
)

// writeIfIdle writes the request without checking that the connection is idle. On these platforms, the agent is used
// only for development.
func writeIfIdle(conn net.Conn, _ time.Time, request *event.HTTPMessage) error {
	return request.Write(conn)
}
