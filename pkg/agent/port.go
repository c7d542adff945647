/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent

import (
	"context"
	"errors"
	"net"
	"sync"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
)

// mirroredPort is a net.Listener that refuses connections while the model server does. A load balancer or a gRPC client
// tries another pod after a refusal, but not after a 502.
type mirroredPort struct {
	address   net.Addr
	dialModel func(context.Context) error
	logger    *zap.Logger
	// ctx is canceled by Close.
	ctx    context.Context
	cancel context.CancelFunc

	// mu guards the fields below.
	mu       sync.Mutex
	listener net.Listener
	// isSuspended is true from a call of suspend until Accept has replaced the closed listener.
	isSuspended bool
}

func newMirroredPort(listener net.Listener, dialModel func(context.Context) error, logger *zap.Logger) *mirroredPort {
	p := &mirroredPort{address: listener.Addr(), dialModel: dialModel, logger: logger, listener: listener}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

func (p *mirroredPort) Addr() net.Addr { return p.address }

// Accept polls the model server while the port is suspended, and then reopens the port. Calls must not overlap.
func (p *mirroredPort) Accept() (net.Conn, error) {
	for {
		conn, err := p.listener.Accept() // Only this goroutine writes the field.
		if !errors.Is(err, net.ErrClosed) || p.ctx.Err() != nil {
			return conn, err
		}

		p.logger.Warn("refusing connections until the model server accepts them again")
		var logFailure sync.Once
		capture.PollUntil(p.ctx, func() bool {
			if p.dialModel(p.ctx) != nil {
				return false
			}
			err := p.reopen()
			if err != nil {
				logFailure.Do(func() { p.logger.Warn("failed to reopen the port, retrying", zap.Error(err)) })
			}
			return err == nil
		})
	}
}

func (p *mirroredPort) reopen() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil {
		return nil
	}
	listener, err := net.Listen("tcp", p.address.String())
	if err != nil {
		return err
	}
	p.listener = listener
	p.isSuspended = false
	return nil
}

// suspend closes the port until the model server listens again. It reports whether the port was open.
func (p *mirroredPort) suspend() (wasOpen bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isSuspended = true
	return p.listener.Close() == nil
}

// isRefusing reports whether the port is suspended, and still meant to reopen.
func (p *mirroredPort) isRefusing() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.isSuspended && p.ctx.Err() == nil
}

// Close closes the port for good. It returns nil even if suspend has already closed the listener, because the caller
// treats an error from http.Server.Shutdown as a timeout and aborts the in-flight requests.
func (p *mirroredPort) Close() error {
	p.cancel()
	p.suspend()
	return nil
}
