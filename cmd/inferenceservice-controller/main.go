/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Command inferenceservice-controller reconciles InferenceServices and serves dynamic settings to their agents.
//
// It is a separate process because the InferenceService CRD is optional, and sharedmain waits for every informer in a
// process to sync before it starts any controller.
package main

import (
	"knative.dev/pkg/injection/sharedmain"

	"github.com/sidenote-dev/sidenote/pkg/reconciler/inferenceservice"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/metrics"
	"github.com/sidenote-dev/sidenote/pkg/signals"
)

func main() {
	sharedmain.MainWithContext(signals.NewContext(), "inferenceservice-controller",
		metrics.WithErrorCounter(inferenceservice.NewController))
}
