/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package queueproxy has Knative's queue-proxy send every request and response of a model as a CloudEvent, as the agent
// does from a container of its own.
package queueproxy

import (
	"context"
	"math"
	"net/http"
	"syscall"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"go.opentelemetry.io/otel"
	"go.uber.org/zap"
	"knative.dev/serving/pkg/queue/sharedmain"

	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
)

// Extension is what our queue-proxy has beside Knative's own. It does nothing in a pod without the annotation
// bindings.AgentAnnotationKey.
//
//	extension := new(queueproxy.Extension)
//	err := sharedmain.Main(extension.Extend)
//	extension.Drain()
type Extension struct {
	capture *capture.Capture
	// ballast is never touched, so it takes no memory itself. The collector counts it, and so runs less
	// often in this small heap. A higher GOGC would also multiply what events hold.
	ballast []byte
}

// mostBallast is the size of the ballast, unless the memory is short.
const mostBallast = 4 << 20

// Extend is an option of Knative's sharedmain.Main.
func (e *Extension) Extend(d *sharedmain.Defaults) {
	arguments, err := readArguments(sharedmain.PodInfoAnnotationsPath)
	if arguments == nil && err == nil {
		return
	}
	log := d.Logger.Desugar().Named("sidenote")
	defer func() {
		if recover() != nil {
			log.Error("a panic, and the model is served without events", zap.Stack("stack"))
		}
	}()
	config, problems := loggerspec.ParseArguments(arguments)
	if err != nil {
		problems = append(problems, err)
	}
	if limit, err := memlimit.FromCgroup(); err == nil && config.BufferBytes == 0 {
		// Knative's program needs the rest, and sets no limit of the runtime, from which capture could tell.
		config.BufferBytes = min(agentconfig.EventMemoryLimit(math.MaxInt64), agentconfig.EventMemoryLimit(agentconfig.RuntimeMemoryLimit(int64(min(limit, math.MaxInt64)))))
	}
	files := syscall.Rlimit{Cur: 1024}
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) // It is there on Linux.
	events := capture.New(config, problems, capture.Environment{
		Logger: log, Revision: d.Env.ServingRevision, Service: d.Env.ServingNamespace + "/" + d.Env.ServingService,
		MaxConnsPerSink: int(min(files.Cur, math.MaxInt32) / 16),
	})
	if err := observe(otel.Meter("sidenote"), events.Status); err != nil {
		log.Error("there are no metrics", zap.Error(err))
	}
	go events.Run(context.Background())
	e.capture, e.ballast = events, make([]byte, min(mostBallast, events.Status().MemoryLimit/8))
	d.Transport = asked{events.Transport(d.Transport), events.SettingsSynced()}
}

// asked holds requests back until the first question for the settings has ended, or for a second: those of the
// annotation may be older than a wish to send no bodies.
type asked struct {
	http.RoundTripper
	since <-chan struct{}
}

func (a asked) RoundTrip(r *http.Request) (*http.Response, error) {
	<-a.since
	return a.RoundTripper.RoundTrip(r)
}

// Drain delivers the last events, for half a minute at most. Queue-proxy has no open request any more.
func (e *Extension) Drain() {
	if e.capture != nil {
		e.capture.Drain()
	}
}
