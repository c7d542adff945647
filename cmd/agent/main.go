/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// The agent is a proxy in front of a model that sends every request and response as a CloudEvent.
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
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
)

// limitedProcs is the GOMAXPROCS that the runtime takes for a limit of up to two CPUs. With 1 the agent does
// the same in four fifths of the CPU time (make bench).
const limitedProcs = 2

// garbagePercent is the agent's GOGC. Beside bodies, which have no pointers, its heap is small. So a collection
// takes little time. With 100, the runtime lets 4 MiB of garbage wait.
const garbagePercent = 40

func main() {
	// First of all, or a signal would be lost while it starts.
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGTERM, os.Interrupt)

	// Without a cgroup there is no limit.
	if limit, err := memlimit.FromCgroup(); err == nil && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(agentconfig.RuntimeMemoryLimit(int64(min(limit, math.MaxInt64))))
	}
	if _, given := os.LookupEnv("GOMAXPROCS"); !given && runtime.GOMAXPROCS(0) == limitedProcs {
		runtime.GOMAXPROCS(1)
	}
	if _, given := os.LookupEnv("GOGC"); !given {
		debug.SetGCPercent(garbagePercent)
	}
	config, problems := loggerspec.ParseArguments(os.Args[1:])
	if errors.Is(errors.Join(problems...), agentconfig.ErrHelp) {
		agentconfig.Usage(os.Stdout)
		return
	}
	logging := zap.NewProductionConfig()
	logging.Level = zap.NewAtomicLevelAt(config.LogLevel)
	logging.DisableCaller, logging.DisableStacktrace = true, true
	// As Knative's containers beside it.
	logging.EncoderConfig.TimeKey, logging.EncoderConfig.EncodeTime = "timestamp", zapcore.ISO8601TimeEncoder
	logging.EncoderConfig.LevelKey, logging.EncoderConfig.MessageKey = "severity", "message"
	logger := zap.Must(logging.Build())

	// net/http quotes there what a model sends without a request.
	log.SetOutput(io.Discard)

	// The first signal lets everything end that has begun, the second one ends it.
	ctx, end := context.WithCancel(context.Background())
	files := syscall.Rlimit{Cur: 1024}
	_ = syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) // It is there on Linux.
	// Knative names the Revision in the model's containers, and KServe copies the environment of queue-proxy.
	resolvConf, _ := os.ReadFile("/etc/resolv.conf")
	runner := agent.New(config, problems, agent.Environment{
		Logger: logger, MaxOpenFiles: int(min(files.Cur, math.MaxInt32)), Revision: cmp.Or(os.Getenv("K_REVISION"), os.Getenv("SERVING_REVISION")),
		Service: serviceIn(string(resolvConf), os.Getenv("K_SERVICE")),
	})
	go func() {
		<-signals
		runner.Drain()
		<-signals
		end()
	}()
	if err := runner.Run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// serviceIn returns the Knative Service of a pod as namespace/name, or as name if the pod's dnsPolicy hides the namespace.
// Kubernetes mounts no file with it if the pod has no token, but the first domain in which the pod searches names is
// NAMESPACE.svc.cluster.local.
func serviceIn(resolvConf, name string) string {
	for line := range strings.Lines(resolvConf) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == "search" {
			if namespace, domain, _ := strings.Cut(words[1], "."); strings.HasPrefix(domain, "svc.") {
				return namespace + "/" + name
			}
		}
	}
	return name
}
