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
	"github.com/sidenote-dev/sidenote/pkg/logger/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/logger/loggerspec"
)

// relayExitTimeout is the time for delivering events after KServe's agent has ended. The model is unreachable until the
// container restarts.
const relayExitTimeout = 5 * time.Second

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

func parseArguments(arguments []string) (config agentconfig.Config, relayArguments []string, problems []error) {
	if kserveAgent != "" {
		return loggerspec.ParseArgumentsWithRelay(arguments)
	}
	config, problems = loggerspec.ParseArguments(arguments)
	return config, nil, problems
}

// runWithRelay runs the sidecar with KServe's agent behind it, until either ends. KServe's agent gets no SIGTERM,
// because it must serve until the sidecar has drained.
func runWithRelay(ctx context.Context, sidecar *agent.Agent, arguments []string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	relay := exec.CommandContext(ctx, kserveAgent, arguments...)
	relay.Stdout = os.Stdout
	relay.Stderr = os.Stderr
	relay.SysProcAttr = endWithParent()
	if err := relay.Start(); err != nil {
		return fmt.Errorf("run KSERVE_AGENT=%s: %w", kserveAgent, err)
	}

	relayErr := make(chan error, 1)
	go func() {
		defer close(relayErr)
		_ = relay.Wait() // Status 0 is a failure too.
		if ctx.Err() == nil {
			relayErr <- fmt.Errorf("KServe's agent has ended: %s", relay.ProcessState)
			sidecar.StopServing()
			time.AfterFunc(relayExitTimeout, cancel)
		}
	}()

	err := sidecar.Run(ctx)
	cancel()
	return errors.Join(err, <-relayErr)
}
