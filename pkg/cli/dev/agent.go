/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	// requestGracePeriod is how long in-flight requests may continue at shutdown. A request that takes longer is
	// aborted, and is logged as a failure.
	requestGracePeriod = 700 * time.Millisecond
	// noTimeout is long enough to disable one of the agent's timeouts. Zero would select the default instead.
	noTimeout = 365 * 24 * time.Hour
)

// These limits are higher than on a cluster, so that prompts with images are logged in full. Kafka's message size limit
// does not apply locally, and a workstation has more memory than a pod.
const (
	defaultMaxPayloadBytes = 32 << 20
	bufferBytes            = 8 * defaultMaxPayloadBytes
)

// localAgent is an agent that runs in this process, in front of one model server.
type localAgent struct {
	*agent.Agent
	modelName string
	// url is where clients call the model.
	url string
	// done is closed when Run has returned. err then holds its result.
	done chan struct{}
	err  error
}

// startAgent starts the agent for a model. Canceling ctx stops the agent immediately, and its pending events are lost.
func startAgent(ctx context.Context, m *model, brokerURL string, options Options) (*localAgent, error) {
	config := agentconfig.Default()
	config.BufferBytes = bufferBytes
	config.Settings = agentSettings(m, brokerURL)
	config.Target = &url.URL{Scheme: m.target.baseURL.Scheme, Host: m.target.baseURL.Host}
	config.DialOnlyTarget = true
	config.PseudonymKeyFile = options.PseudonymKeyFile

	listener, err := listenLoopback(options.Port)
	if err != nil {
		return nil, err
	}
	adminListener, err := listenLoopback(anyPort)
	if err != nil {
		listener.Close()
		return nil, err
	}

	a := &localAgent{
		Agent: agent.New(config, nil, agent.Environment{
			Logger:         newErrorLogger(options.Stderr),
			Pod:            event.Pod{Revision: m.revision},
			Listener:       listener,
			AdminListener:  adminListener,
			DrainTimeout:   noTimeout,
			ExternalTarget: m.target.transport,
		}),
		modelName: m.Name,
		url:       "http://" + listener.Addr().String(),
		done:      make(chan struct{}),
	}
	go func() {
		defer close(a.done)
		a.err = a.Run(ctx)
		if a.err != nil {
			fmt.Fprintf(options.Stderr, "The sidecar for %s has stopped: %v\n", m.Name, a.err)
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

// printUnsplit warns of the WebSockets and gRPC streams whose messages the sidecar did not log one by one. It uses the
// sidecar's counters, because such a connection may have produced no event at all.
func (a *localAgent) printUnsplit(out io.Writer) {
	counts := a.Status().Unsplit
	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		connections := strutil.Count(counts[reason], "connection")
		fmt.Fprintf(out, "Warning: %s to %s: %s\n", connections, a.modelName, table.ExplainUnsplit(reason))
	}
}

// lossError describes what the agent has lost, or returns nil. It must be called after shutdown.
func (a *localAgent) lossError() error {
	const bufferFull = "its buffer was full; send fewer requests, or speed up the subscribers"

	status := a.Status()
	errs := []error{a.err}
	for _, reason := range slices.Sorted(maps.Keys(status.Events.Lost)) {
		explanation := "reason: " + reason
		switch reason {
		case event.LostShed, event.LostMemory:
			explanation = bufferFull
		case event.LostShutdown:
			explanation = "the shutdown was interrupted"
		}
		lost := strutil.Count(status.Events.Lost[reason], "event")
		errs = append(errs, fmt.Errorf("the sidecar for %s lost %s: %s", a.modelName, lost, explanation))
	}
	if count := status.Omitted[event.OmittedMemory]; count > 0 {
		omitted := strutil.Count(count, "body")
		errs = append(errs, fmt.Errorf("the sidecar for %s omitted %s: %s", a.modelName, omitted, bufferFull))
	}
	return errors.Join(errs...)
}

// agentSettings returns the settings that the controller would compute for a model, adjusted for local use.
func agentSettings(m *model, brokerURL string) agentconfig.Settings {
	settings := m.Settings
	settings.Service = m.Service
	settings.InferenceService = m.InferenceService
	settings.Namespace = m.Namespace
	settings.Component = m.Component
	settings.Sink.URL = brokerURL + m.brokerPath
	// The Broker applies backpressure by responding late. A timeout would turn that into retries and lost events.
	settings.Delivery.Timeout = noTimeout
	if m.Logger.MaxPayloadBytes == nil {
		settings.MaxPayloadBytes = defaultMaxPayloadBytes
	}
	return settings
}

// newErrorLogger returns a logger that writes one plain line per error, and discards the lower levels.
func newErrorLogger(stderr io.Writer) *zap.Logger {
	encoder := zapcore.NewConsoleEncoder(zapcore.EncoderConfig{MessageKey: "message", LineEnding: "\n"})
	return zap.New(zapcore.NewCore(encoder, zapcore.Lock(zapcore.AddSync(stderr)), zap.ErrorLevel))
}
