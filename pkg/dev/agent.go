/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

const (
	// requestGracePeriod is how long in-flight requests may continue at shutdown. A request that takes longer is
	// aborted, and is logged as a failure.
	requestGracePeriod = 700 * time.Millisecond
	// noTimeout disables a timeout of the agent for which zero would select the default.
	noTimeout = 365 * 24 * time.Hour
)

// No Kafka bounds events here, and there is more memory than in a pod. So a prompt keeps its photos.
const (
	maxPayloadBytes = 32 << 20
	bufferBytes     = 8 * maxPayloadBytes
)

// localAgent is an agent that runs in this process, in front of one model server.
type localAgent struct {
	*agent.Agent
	modelName string
	// url is where clients call the model.
	url string
	// done is closed when Run has returned err.
	done chan struct{}
	err  error
}

// startAgent starts the agent for a model. Canceling ctx stops it immediately and loses its pending events.
func startAgent(ctx context.Context, m *model, brokerURL string, options Options) (*localAgent, error) {
	config := agentconfig.Default()
	config.BufferBytes = bufferBytes
	config.Settings = settingsOf(m, brokerURL)
	if err := config.SetTarget(m.target); err != nil {
		return nil, err
	}

	listener, err := listen(options.Port)
	if err != nil {
		return nil, err
	}
	adminListener, err := listen(0)
	if err != nil {
		listener.Close()
		return nil, err
	}

	a := &localAgent{
		Agent: agent.New(config, nil, agent.Environment{
			Logger:        loggerOf(options),
			Listener:      listener,
			AdminListener: adminListener,
			DrainTimeout:  noTimeout,
		}),
		modelName: m.Name,
		url:       "http://" + listener.Addr().String(),
		done:      make(chan struct{}),
	}
	go func() {
		defer close(a.done)
		if a.err = a.Run(ctx); a.err != nil {
			fmt.Fprintf(options.Stderr, "The agent for %s has stopped: %v\n", m.Name, a.err)
		}
	}()
	return a, nil
}

// shutdown stops serving and blocks until the Broker has accepted all events of the agent.
func (a *localAgent) shutdown(ctx context.Context) {
	a.Drain()

	graceCtx, cancel := context.WithTimeout(ctx, requestGracePeriod)
	defer cancel()
	capture.PollUntil(graceCtx, func() bool { return a.Status().OpenRequests == 0 })

	a.StopServing()
	<-a.done
}

// lossError describes what the agent has lost, or returns nil. It must be called after shutdown.
func (a *localAgent) lossError() error {
	const bufferFull = "its buffer was full; send fewer requests, or speed up the subscribers"

	status := a.Status()
	errs := []error{a.err}
	for _, reason := range slices.Sorted(maps.Keys(status.Events.Lost)) {
		explanation := "reason: " + reason
		switch reason {
		case event.LostMemory:
			explanation = bufferFull
		case event.LostShutdown:
			explanation = "the shutdown was interrupted"
		}
		count := status.Events.Lost[reason]
		errs = append(errs, fmt.Errorf("the agent for %s lost %d events: %s", a.modelName, count, explanation))
	}
	if count := status.Omitted[event.OmittedMemory]; count > 0 {
		errs = append(errs, fmt.Errorf("the agent for %s omitted %d bodies: %s", a.modelName, count, bufferFull))
	}
	return errors.Join(errs...)
}

// loggerOf returns one that writes what is wrong, each on a line.
func loggerOf(o Options) *zap.Logger {
	encoder := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{MessageKey: "message", LineEnding: "\n"})
	return zap.New(zapcore.NewCore(encoder, zapcore.Lock(zapcore.AddSync(o.Stderr)), zap.ErrorLevel))
}

// listen listens on the first free port of the loopback from a port on, or on any
// free one.
func listen(port int) (net.Listener, error) {
	for candidate := port; port > 0 && candidate < min(port+100, 1<<16); candidate++ {
		if listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(candidate))); err == nil {
			return listener, nil
		}
	}
	return net.Listen("tcp", "127.0.0.1:0")
}

// settingsOf returns the document that the controller would write for the model.
func settingsOf(m *model, brokers string) agentconfig.Settings {
	s := m.Settings
	s.Service, s.InferenceService, s.Namespace, s.Component = m.Service, m.InferenceService, m.Namespace, m.Component
	s.Sink.URL = brokers + m.broker
	// The Broker applies backpressure by responding late. A timeout would turn that into retries and lost events.
	s.Delivery.Timeout = noTimeout
	if m.Logger.MaxPayloadBytes == nil {
		s.MaxPayloadBytes = maxPayloadBytes
	}
	return s
}
