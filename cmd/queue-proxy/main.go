/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Command queue-proxy is Knative Serving's queue-proxy, which also sends the requests and responses of models as
// CloudEvents.
package main

import (
	"os"

	"knative.dev/serving/pkg/queue/sharedmain"

	_ "github.com/sidenote-dev/sidenote/pkg/knativeconfig/schema" // Or Knative ends the process.
	"github.com/sidenote-dev/sidenote/pkg/queueproxy"
)

func main() {
	extension := new(queueproxy.Extension)
	err := sharedmain.Main(extension.Extend)
	extension.Drain()
	if err != nil {
		os.Exit(1)
	}
}
