/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Command controller reconciles LoggerBindings and ClusterLoggerBindings, and serves dynamic settings to the agents
// that they inject.
package main

import (
	"knative.dev/pkg/injection/sharedmain"

	"github.com/sidenote-dev/sidenote/pkg/reconciler/loggerbinding"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/metrics"
	"github.com/sidenote-dev/sidenote/pkg/signals"
)

func main() {
	sharedmain.MainWithContext(signals.NewContext(), "controller",
		metrics.WithErrorCounter(loggerbinding.NewController),
		metrics.WithErrorCounter(loggerbinding.NewClusterController),
	)
}
