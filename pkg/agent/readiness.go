/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agent

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
)

// CheckReady returns an error until the agent has opened its port, and afterwards whenever the model server accepts no
// connection or fails Environment.ReadinessProbe. It stands in for a probe of the model server, and needs no request slot.
func (a *Agent) CheckReady() error {
	switch {
	case a.lacksKeyPair.Load():
		return errors.New("waiting for a valid certificate and key in --tls-dir")
	case !a.ready.Load():
		return errors.New("waiting for the model server at " + a.config.Target.Host)
	case a.env.ExternalTarget != nil:
		return nil
	}

	_, err, _ := a.readinessDials.Do("", func() (any, error) { return nil, a.probeModel(context.Background()) })
	if err != nil {
		return err
	}
	if a.isPortClosed() {
		return errors.New("the model server is back, but the proxy port has not reopened yet")
	}
	return nil
}

func (a *Agent) probeModel(ctx context.Context) error {
	if err := a.dialModel(ctx); err != nil {
		return fmt.Errorf("connect to the model server: %w", err)
	}
	for _, probe := range a.modelProbes {
		if err := probe.run(ctx); err != nil {
			return fmt.Errorf("run the model server's readiness probe: %w", err)
		}
	}
	return nil
}

// waitForModel blocks until the model server accepts a connection or Drain is called. It returns false if ctx is done
// first. No request is served in the meantime, so a probe of the proxy port fails until the model server is up.
func (a *Agent) waitForModel(ctx context.Context) bool {
	address := a.config.Target.Host
	logTimer := time.AfterFunc(modelWaitLogDelay, func() {
		a.logger.Info("waiting for the model server before serving requests", zap.String("model", address))
	})
	defer logTimer.Stop()

	return capture.PollUntil(ctx, func() bool {
		select {
		case <-a.draining:
			return true
		default:
		}
		return a.dialModel(ctx) == nil
	})
}

// dialModel returns an error unless the model server and its next hop, if any, accept a connection.
func (a *Agent) dialModel(ctx context.Context) error {
	if err := a.dial(ctx, a.config.Target); err != nil || a.config.NextHop == nil {
		return err
	}
	return a.dial(ctx, a.config.NextHop)
}

func (a *Agent) dial(ctx context.Context, server *url.URL) error {
	ctx, cancel := context.WithTimeout(ctx, modelDialTimeout)
	defer cancel()
	conn, err := a.proxy.Dial(ctx, server)
	if err != nil {
		return err
	}
	conn.Close()
	return nil
}
