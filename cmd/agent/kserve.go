/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// nextHopExitTimeout is the time for delivering events after KServe's agent has ended. The model is unreachable until the
// container restarts.
const nextHopExitTimeout = 5 * time.Second

// kserveAgent is the path of KServe's own agent. Only the image for KServe sets the variable.
var kserveAgent = os.Getenv("KSERVE_AGENT")

// yieldToKServe replaces the process with KServe's agent, unless there is none or the logger asks for Sidenote.
func yieldToKServe(arguments []string) error {
	if kserveAgent == "" || !loggerspec.IsForKServeAgent(arguments) {
		return nil
	}
	err := syscall.Exec(kserveAgent, append([]string{kserveAgent}, arguments...), os.Environ())
	return fmt.Errorf("run KSERVE_AGENT=%s: %w", kserveAgent, err)
}

func parseArguments(arguments []string) (config agentconfig.Config, nextHopArguments []string, problems []error) {
	if kserveAgent != "" {
		return loggerspec.ParseArgumentsWithNextHop(arguments)
	}
	config, problems = loggerspec.ParseArguments(arguments)
	return config, nil, problems
}

// runWithNextHop runs the sidecar with KServe's agent behind it, until either ends. KServe's agent gets no SIGTERM,
// because it must serve until the sidecar has drained.
func runWithNextHop(ctx context.Context, sidecar *agent.Agent, arguments []string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	nextHop := exec.CommandContext(ctx, kserveAgent, arguments...)
	nextHop.Stdout = os.Stdout
	nextHop.Stderr = os.Stderr
	nextHop.SysProcAttr = endWithParent()
	if err := nextHop.Start(); err != nil {
		return fmt.Errorf("run KSERVE_AGENT=%s: %w", kserveAgent, err)
	}

	nextHopErr := make(chan error, 1)
	go func() {
		defer close(nextHopErr)
		_ = nextHop.Wait() // Status 0 is a failure too.
		if ctx.Err() == nil {
			nextHopErr <- fmt.Errorf("KServe's agent has ended: %s", nextHop.ProcessState)
			sidecar.StopServing()
			time.AfterFunc(nextHopExitTimeout, cancel)
		}
	}()

	err := sidecar.Run(ctx)
	cancel()
	return errors.Join(err, <-nextHopErr)
}
