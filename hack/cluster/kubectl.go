/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// kubectl runs kubectl commands from the host as the cluster admin.
type kubectl struct {
	binary     string
	kubeconfig string
}

func newKubectl(l layout) kubectl {
	return kubectl{binary: l.binary("kubectl"), kubeconfig: l.KubeconfigFile("admin")}
}

func (k kubectl) command(args ...string) command {
	return command{args: append([]string{k.binary, "--kubeconfig=" + k.kubeconfig}, args...)}
}

// apply uses server-side apply, because Knative's CRDs are too large for the
// last-applied-configuration annotation of client-side apply.
func (k kubectl) apply(ctx context.Context, manifest string) error {
	cmd := k.command(
		"apply", "--server-side", "--force-conflicts", "--field-manager=sidenote-local-cluster", "--filename=-")
	cmd.stdin = strings.NewReader(manifest)
	return cmd.run(ctx)
}

// dryRunCreate sends a manifest through admission without persisting it.
func (k kubectl) dryRunCreate(ctx context.Context, manifest string) error {
	cmd := k.command("create", "--dry-run=server", "--filename=-")
	cmd.stdin = strings.NewReader(manifest)
	return cmd.run(ctx)
}

// wait runs kubectl wait with a timeout.
func (k kubectl) wait(ctx context.Context, timeout time.Duration, args ...string) error {
	waitArgs := []string{"wait", fmt.Sprintf("--timeout=%ds", int(timeout.Seconds()))}
	return k.command(append(waitArgs, args...)...).run(ctx)
}
