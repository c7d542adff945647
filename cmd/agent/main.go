/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Command agent is the Sidenote sidecar: a reverse proxy in front of a model server that logs every request and
// response as a CloudEvent.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"math"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strconv"
	"syscall"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/agent/capture"
	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/network/clusterdns"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	buildversion "github.com/sidenote-dev/sidenote/pkg/version"
)

// fallbackMaxOpenFiles is used if RLIMIT_NOFILE cannot be read.
const fallbackMaxOpenFiles = 1024

// version is set with -ldflags in release builds.
var version string

func main() {
	if slices.Equal(os.Args[1:], []string{"--version"}) {
		fmt.Println("agent version", buildversion.Of(version))
		return
	}

	exitOnError(yieldToKServe(os.Args[1:]))

	// Register for signals first, so that none is missed during startup.
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, os.Interrupt)

	config, nextHopArguments, configErrs := parseArguments(os.Args[1:])
	if errors.Is(errors.Join(configErrs...), agentconfig.ErrHelp) {
		agentconfig.Usage(os.Stdout)
		return
	}

	requestedCores, err := strconv.ParseUint(cmp.Or(os.Getenv("SIDENOTE_CPU_REQUEST"), "1"), 10, 16)
	if err != nil {
		configErrs = append(configErrs, fmt.Errorf("set SIDENOTE_CPU_REQUEST to a whole number of cores: %w", err))
	}
	adjustProcs := startTuning(int(requestedCores), measureLoad)
	if config.NextHop == nil { // KServe's batcher would inherit the slack, and send its batches late.
		raiseTimerSlack()
	}

	// net/http writes unsolicited responses from the model server to the standard logger, which could leak payloads.
	log.SetOutput(io.Discard)

	logger := newLogger(config.LogLevel)
	sidecar := agent.New(config, configErrs, agent.Environment{
		Logger:         logger,
		MaxOpenFiles:   maxOpenFiles(),
		Pod:            event.ReadPod(os.Getenv, clusterdns.Load().Namespace),
		ReadinessProbe: os.Getenv("SERVING_READINESS_PROBE"),
		OnSettings:     adjustProcs,
	})

	// The first signal starts a graceful shutdown. Only Ctrl-C aborts it, because a container runtime may repeat SIGTERM.
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		<-signals
		sidecar.Drain()
		for received := range signals {
			if received == os.Interrupt {
				cancel()
			}
		}
	}()

	if os.Getenv("GOMEMLIMIT") == "" {
		capture.FollowContainerLimit(ctx, logger, func(containerLimit int64) {
			if config.NextHop != nil {
				containerLimit /= 2 // KServe's agent shares the container.
			}
			runtimeLimit := agentconfig.RuntimeMemoryLimit(containerLimit)
			debug.SetMemoryLimit(runtimeLimit)
			sidecar.SetMemoryLimit(runtimeLimit)
		})
	}

	if config.NextHop != nil {
		exitOnError(runWithNextHop(ctx, sidecar, nextHopArguments))
		return
	}
	exitOnError(sidecar.Run(ctx))
}

func exitOnError(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// newLogger returns a JSON logger with the same field names as Knative's containers in the pod.
func newLogger(level zapcore.Level) *zap.Logger {
	config := zap.NewProductionConfig()
	config.Level = zap.NewAtomicLevelAt(level)
	config.DisableCaller = true
	config.DisableStacktrace = true
	config.EncoderConfig.TimeKey = "timestamp"
	config.EncoderConfig.EncodeTime = zapcore.ISO8601TimeEncoder
	config.EncoderConfig.LevelKey = "severity"
	config.EncoderConfig.MessageKey = "message"
	config.InitialFields = map[string]any{"version": buildversion.Of(version)}
	return zap.Must(config.Build())
}

// maxOpenFiles returns the file descriptor limit of the process.
func maxOpenFiles() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return fallbackMaxOpenFiles
	}
	return int(min(limit.Cur, math.MaxInt32))
}
