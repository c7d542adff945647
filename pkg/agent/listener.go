/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strconv"

	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
)

// onModelRefused is called when the model server refuses a connection. If standsInForModel is true, it closes the proxy
// port and the idle client connections, so that clients try another pod. In-flight requests continue, because a model
// server that shuts down closes its port first and then finishes its requests.
func (a *Agent) onModelRefused() {
	if !a.ready.Load() {
		return
	}
	a.refusedDials.Add(1)
	if port := a.port.Load(); port != nil && port.suspend() {
		a.proxy.CloseIdleConns()
	}
}

func (a *Agent) isPortClosed() bool {
	port := a.port.Load()
	return port != nil && port.isRefusing()
}

// listenForRequests opens the proxy port, with TLS if it is configured.
func (a *Agent) listenForRequests() (net.Listener, error) {
	listener, err := listenUnlessProvided(a.env.Listener, a.config.Listen, a.config.Port)
	if err != nil {
		return nil, err
	}
	if a.standsInForModel() {
		port := newMirroredPort(listener, a.dialModel, a.logger)
		a.port.Store(port)
		listener = port
	}
	if a.config.TLSDir == "" {
		return listener, nil
	}

	configForClient := func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		return &tls.Config{GetCertificate: a.keyPair.getCertificate, NextProtos: a.proxy.OfferedProtocols(hello)}, nil
	}
	return tls.NewListener(listener, &tls.Config{GetConfigForClient: configForClient}), nil
}

func listenUnlessProvided(listener net.Listener, host string, port int) (net.Listener, error) {
	if listener != nil {
		return listener, nil
	}
	listener, err := net.Listen("tcp", net.JoinHostPort(host, strconv.Itoa(port)))
	if err != nil {
		return nil, fmt.Errorf("open port %d: %w", port, err)
	}
	return listener, nil
}

// waitForKeyPair blocks until there is a valid certificate and key, or Drain is called. It returns false if ctx is done
// first. No client could connect in the meantime, so the agent must not be ready.
func (a *Agent) waitForKeyPair(ctx context.Context) bool {
	return capture.PollUntil(ctx, func() bool {
		select {
		case <-a.draining:
			return true
		default:
		}

		isMissing := a.keyPair.load() == nil
		a.lacksKeyPair.Store(isMissing)
		return !isMissing
	})
}
