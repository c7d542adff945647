/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package queueproxy adds payload logging to Knative's queue-proxy. It sends the same CloudEvents as the agent, without
// an additional container.
package queueproxy

import (
	"context"
	"math"
	"net/http"
	"os"
	"syscall"

	"go.opentelemetry.io/otel"
	"go.uber.org/zap"
	"knative.dev/serving/pkg/queue/sharedmain"

	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

const (
	// maxBallastBytes caps the GC ballast, which is otherwise an eighth of the memory limit for events.
	maxBallastBytes = 4 << 20

	// fallbackMaxOpenFiles is used if RLIMIT_NOFILE cannot be read.
	fallbackMaxOpenFiles = 1024
)

// Extension plugs payload logging into queue-proxy. It logs nothing in a pod without the annotation
// bindings.AgentAnnotationKey. The zero value is ready to use:
//
//	extension := new(queueproxy.Extension)
//	err := sharedmain.Main(extension.Extend)
//	extension.Drain()
type Extension struct {
	capture *capture.Capture
	// stopBackground stops the /status endpoint and the reads of the memory limit. It is nil if capture is nil.
	stopBackground context.CancelFunc
	// ballast makes the garbage collector run less often on queue-proxy's small heap. It is never accessed, so it uses
	// no physical memory. Raising GOGC instead would also multiply the memory used by events.
	ballast []byte
}

// Extend is a sharedmain.Option. It starts capturing and wraps queue-proxy's transport to the user container.
func (e *Extension) Extend(defaults *sharedmain.Defaults) {
	statusPort := agentconfig.QueueProxyStatusPort(os.Getenv(agentconfig.QueueProxyPortEnv))
	e.extend(defaults, sharedmain.PodInfoAnnotationsPath, statusPort)
}

func (e *Extension) extend(defaults *sharedmain.Defaults, annotationsPath string, statusPort int) {
	defaults.ProxyHandler = keepBodyOpen(defaults.ProxyHandler)

	args, found, annotationErr := readAgentArgs(annotationsPath)
	if !found && annotationErr == nil {
		return
	}

	logger := defaults.Logger.Desugar().Named("sidenote")
	defer func() {
		if recover() != nil {
			logger.Error("recovered from a panic during setup; serving without payload logging", zap.Stack("stack"))
		}
	}()

	config, configErrs := loggerspec.ParseArguments(args)
	if annotationErr != nil {
		configErrs = append(configErrs, annotationErr)
	}

	meter := otel.Meter("sidenote")
	recordDelivery, err := registerDeliveryDuration(meter)
	if err != nil {
		logger.Error("failed to register metrics", zap.Error(err))
	}
	eventCapture := capture.New(config, configErrs, capture.Environment{
		Logger:          logger,
		Pod:             event.ReadPod(os.Getenv, ""),
		MaxConnsPerSink: maxConnsPerSink(),
		OnSent:          recordDelivery,
	})
	if err := registerMetrics(meter, eventCapture.Status); err != nil {
		logger.Error("failed to register metrics", zap.Error(err))
	}
	backgroundCtx, stopBackground := context.WithCancel(context.Background())
	capture.FollowContainerLimit(backgroundCtx, logger, func(containerLimit int64) {
		eventCapture.SetBufferBytes(bufferBytes(containerLimit))
	})
	go eventCapture.Run(context.Background())

	e.stopBackground = stopBackground
	e.capture = eventCapture
	e.ballast = make([]byte, min(maxBallastBytes, eventCapture.Status().MemoryLimit/8))
	defaults.Transport = waitForSettingsTransport{
		next:           eventCapture.Transport(defaults.Transport),
		settingsSynced: eventCapture.SettingsSynced(),
	}
	startStatusServer(backgroundCtx, statusPort, eventCapture.Status, logger)
}

// Drain delivers the remaining events, as capture.Capture.Drain does. Call it after sharedmain.Main has returned, when
// no request is in flight.
func (e *Extension) Drain() {
	if e.capture != nil {
		e.capture.Drain()
		e.stopBackground()
	}
}

// bufferBytes returns the memory limit for events in a container with the given limit. The result is capped at the
// default that applies without a limit, because queue-proxy needs the rest of the memory.
func bufferBytes(containerLimit int64) int64 {
	runtimeLimit := agentconfig.RuntimeMemoryLimit(containerLimit)
	return min(agentconfig.EventMemoryLimit(runtimeLimit), agentconfig.EventMemoryLimit(math.MaxInt64))
}

// maxConnsPerSink allows each sink a sixteenth of the file descriptors, as the agent does.
func maxConnsPerSink() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		limit.Cur = fallbackMaxOpenFiles
	}
	return int(min(limit.Cur, math.MaxInt32) / 16)
}

// waitForSettingsTransport delays requests until a settings file has been read, for at most a second.
type waitForSettingsTransport struct {
	next           http.RoundTripper
	settingsSynced <-chan struct{}
}

func (t waitForSettingsTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	<-t.settingsSynced
	return t.next.RoundTrip(r)
}
