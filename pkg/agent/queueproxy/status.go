/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package queueproxy

import (
	"context"
	"net"
	"strconv"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
)

// startStatusServer serves /status on a loopback port, which a port forward reaches, until ctx is done. It does nothing
// if port is 0. A port that is in use is only logged, because the model must be served anyway.
func startStatusServer(ctx context.Context, port int, getStatus func() admin.Status, logger *zap.Logger) {
	if port == 0 {
		return
	}
	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
	if err != nil {
		logger.Warn("failed to open the status port; continuing without /status", zap.Error(err))
		return
	}
	go admin.ServeStatus(ctx, listener, getStatus, logger)
}
