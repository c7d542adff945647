/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"fmt"
	"os"
	"strings"
)

// printDiagnostics helps to debug a cluster that does not become ready. It prints the pods, the
// warning events, and the log tails of the node, the kubelet and every daemon that has exited.
func printDiagnostics(ctx context.Context, cfg clusterConfig) {
	printResources(ctx, cfg.layout, "pods")
	printResources(ctx, cfg.layout, "events", "--field-selector=type=Warning", "--sort-by=.lastTimestamp")

	nodeLog := printLogTail(cfg.logFile("node"))
	for _, d := range nodeDaemons(cfg) {
		// The supervisor logs the path of a daemon's log file when the daemon exits.
		hasExited := strings.Contains(nodeLog, cfg.logFile(d.name))
		if d.name == "kubelet" || hasExited {
			printLogTail(cfg.logFile(d.name))
		}
	}
}

// printResources prints the tail of kubectl get, or nothing if that fails.
func printResources(ctx context.Context, l layout, resource string, flags ...string) {
	args := append([]string{"get", "--all-namespaces", "--request-timeout=5s", resource}, flags...)
	output, err := newKubectl(l).command(args...).output(ctx)
	if err == nil {
		fmt.Fprintf(os.Stderr, "%s:\n%s\n", resource, indentedTail(output))
	}
}

// printLogTail prints the last lines of a log file and returns its full contents.
func printLogTail(path string) string {
	// A process that never started has no log file.
	data, _ := os.ReadFile(path)
	fmt.Fprintf(os.Stderr, "last lines of %s:\n%s\n", path, indentedTail(string(data)))
	return string(data)
}
