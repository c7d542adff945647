/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Command inferenceservice-controller reconciles InferenceServices. It is a process of its own because a
// cluster may have no such kind: the caches of a process are filled before any of its controllers starts.
package main

import (
	"knative.dev/pkg/injection/sharedmain"

	"github.com/sidenote-dev/sidenote/pkg/reconciler/inferenceservice"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/metrics"
)

func main() {
	sharedmain.Main("inferenceservice-controller", metrics.Counted(inferenceservice.NewController))
}
