/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Command queue-proxy is a drop-in replacement for Knative Serving's queue-proxy that also logs the requests and
// responses of the model server as CloudEvents.
package main

import (
	"os"
	"os/signal"
	"syscall"

	"knative.dev/serving/pkg/queue/sharedmain"

	"github.com/sidenote-dev/sidenote/pkg/agent/queueproxy"
	_ "github.com/sidenote-dev/sidenote/pkg/inject/knativeconfig/otelschema" // Without this import, Knative exits at startup.
)

func main() {
	extension := new(queueproxy.Extension)
	err := sharedmain.Main(surviveRepeatedSIGTERM, extension.Extend)
	extension.Drain()
	if err != nil {
		os.Exit(1)
	}
}

// surviveRepeatedSIGTERM takes SIGTERM from Knative's handler, which would exit at the second one and lose the pending
// events.
func surviveRepeatedSIGTERM(defaults *sharedmain.Defaults) {
	signal.Ignore(syscall.SIGTERM)
	defaults.Ctx, _ = signal.NotifyContext(defaults.Ctx, syscall.SIGTERM) // The handler stays until the exit.
}
