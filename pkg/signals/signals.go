/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package signals turns SIGTERM and Ctrl-C into a graceful shutdown.
package signals

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// NewContext returns a context that is canceled by SIGTERM or Ctrl-C. After that, Ctrl-C ends the process at once.
//
// Unlike with knative.dev/pkg/signals, a repeated SIGTERM changes nothing. A container runtime may deliver the signal
// twice, as Kata Containers has done, and the kubelet ends a process with SIGKILL.
func NewContext() context.Context {
	terminated, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM) // The handler stays until the exit.
	ctx, stopHandlingInterrupts := signal.NotifyContext(terminated, os.Interrupt)
	context.AfterFunc(ctx, stopHandlingInterrupts)
	return ctx
}
