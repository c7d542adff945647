/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Command controller reconciles bindings.
package main

import (
	"knative.dev/pkg/injection/sharedmain"

	"github.com/sidenote-dev/sidenote/pkg/reconciler/failures"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/loggerbinding"
)

func main() {
	sharedmain.Main("controller", failures.Counted(loggerbinding.NewController), failures.Counted(loggerbinding.NewClusterController))
}
