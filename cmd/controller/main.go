/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Command controller reconciles bindings.
package main

import (
	"knative.dev/pkg/injection/sharedmain"

	"github.com/sidenote-dev/sidenote/pkg/reconciler/loggerbinding"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/metrics"
)

func main() {
	sharedmain.Main("controller", metrics.Counted(loggerbinding.NewController), metrics.Counted(loggerbinding.NewClusterController))
}
