/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package dev

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

const (
	// lastRequests is how long requests may go on after the end has come, and lastEvents how long their events may take.
	lastRequests = 700 * time.Millisecond
	lastEvents   = 10 * time.Second
)

// No Kafka bounds events here, and there is more memory than in a pod. So a prompt keeps its photos.
const (
	maxPayloadBytes = 32 << 20
	bufferBytes     = 8 * maxPayloadBytes
)

// runAgent runs the agent of a model until ctx is done, and returns its URL.
func runAgent(ctx context.Context, parts *sync.WaitGroup, m *model, brokers string, o Options) (string, error) {
	config := agentconfig.Default()
	config.BufferBytes = bufferBytes
	if err := config.SetTarget(m.target); err != nil {
		return "", err
	}
	config.Settings = settingsOf(m, brokers)
	listener, err := listen(o.Port)
	if err != nil {
		return "", err
	}
	admin, err := listen(0)
	if err != nil {
		listener.Close()
		return "", err
	}
	runner := agent.New(config, nil, agent.Environment{Logger: loggerOf(o), Listener: listener, AdminListener: admin})
	// It drains first, and then it ends at once.
	ended, end := context.WithCancel(context.WithoutCancel(ctx))
	parts.Go(func() {
		<-ctx.Done()
		runner.Drain()
		select {
		case <-time.After(lastRequests):
		case <-ended.Done():
		}
		delivered, stop := context.WithTimeout(ended, lastEvents)
		defer stop()
		capture.PollUntil(delivered, func() bool { return runner.Status().Events.Pending == 0 })
		end()
	})
	parts.Go(func() {
		defer end()
		if err := runner.Run(ended); err != nil {
			fmt.Fprintln(o.Stderr, err)
		}
		lost := uint64(0)
		for _, events := range runner.Status().Events.Lost {
			lost += events
		}
		if lost > 0 {
			fmt.Fprintf(o.Stderr, "%d events were lost, because they came faster than they can be kept: send fewer requests at a time\n", lost)
		}
	})
	return "http://" + listener.Addr().String(), nil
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
	if m.Logger.MaxPayloadBytes == nil {
		s.MaxPayloadBytes = maxPayloadBytes
	}
	return s
}
