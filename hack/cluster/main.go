/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Command cluster fetches Kubernetes, builds Knative, and runs them as a single-node
// development cluster on a Linux host without Docker. Where Docker is available, use kind instead.
// It is a development tool and not part of Sidenote.
//
// It requires root, micromamba, a few Debian packages and access to Go modules. The cluster runs in
// its own Linux namespaces and keeps its files in the .cluster directory of the checkout.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
)

const usage = `Usage: hack/cluster.sh COMMAND

  up              start the cluster with Knative, if it is not running
  up --kserve     start the cluster with Knative and KServe
  up --standard   start the cluster with KServe in Standard mode, and without Knative
  build           only fetch Kubernetes and build etcd (does not require root)
  down            stop the cluster and delete its state, but keep binaries and images
  down --purge    stop the cluster and delete the whole .cluster directory
  env             print the cluster's environment variables: eval "$(./hack/cluster.sh env)"
`

func main() {
	if err := run(strings.Join(os.Args[1:], " ")); err != nil {
		fmt.Fprintln(os.Stderr, "cluster:", err)
		os.Exit(1)
	}
}

func run(commandLine string) error {
	if err := markInheritedFDsCloseOnExec(); err != nil {
		return err
	}
	checkoutDir, err := findCheckoutDir()
	if err != nil {
		return err
	}
	cfg, err := newClusterConfig(checkoutDir)
	if err != nil {
		return err
	}

	// "node" is an internal command: startNode re-executes this binary with it.
	if commandLine == "node" {
		return runNode(cfg)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	switch commandLine {
	case "up":
		return withClusterLock(cfg.layout, func() error { return runUp(ctx, cfg, knativeAddon) })
	case "up --kserve":
		return withClusterLock(cfg.layout, func() error { return runUp(ctx, cfg, knativeAddon, kserveAddon) })
	case "up --standard":
		cfg.standardMode = true
		return withClusterLock(cfg.layout, func() error { return runUp(ctx, cfg, kserveAddon) })
	case "build":
		return withClusterLock(cfg.layout, func() error { return runBuild(ctx, cfg.layout) })
	case "down":
		return withClusterLock(cfg.layout, func() error { return down(ctx, cfg) })
	case "down --purge":
		return withClusterLock(cfg.layout, func() error { return purge(ctx, cfg) })
	case "env":
		return runEnv(cfg)
	default:
		fmt.Fprint(os.Stderr, usage)
		return fmt.Errorf("unknown command %q", commandLine)
	}
}

// findCheckoutDir returns the canonical path of the checkout. It relies on the working directory
// that go -C hack/cluster sets.
func findCheckoutDir() (string, error) {
	// Unlike os.Getwd, syscall.Getwd never returns a path that contains symbolic links.
	workDir, err := syscall.Getwd()
	if err != nil {
		return "", fmt.Errorf("get working directory: %w", err)
	}
	checkoutDir, ok := strings.CutSuffix(workDir, "/hack/cluster")
	if !ok {
		return "", errors.New(`wrong working directory: use "go -C hack/cluster run ." in the repository root`)
	}
	return checkoutDir, nil
}

// runUp starts the cluster and prints how to use it.
func runUp(ctx context.Context, cfg clusterConfig, addons ...addon) error {
	err := up(ctx, cfg, addons...)
	if ctx.Err() != nil {
		return errors.New(`interrupted: run "up" again to resume`)
	}
	if err != nil {
		return err
	}

	fmt.Printf("\nThe cluster is up. To use it from this shell:\n\n%s\n", shellExports(cfg, ""))
	fmt.Println(`or: eval "$(./hack/cluster.sh env)"`)
	fmt.Printf("\nThe ingress is not on port 80. To reach a model's URL, as in the manual, use:\n\n"+
		"curl --noproxy '*' --connect-to :80:%s ...\n", loopbackAddress(cfg.ingressHostPort))
	return nil
}

// runBuild provides the binaries of an API server without nodes.
func runBuild(ctx context.Context, l layout) error {
	if err := ensureCondaPackages(ctx, l); err != nil {
		return err
	}
	return etcdBuild.run(ctx, l)
}

// runEnv prints the environment variables of the running cluster.
func runEnv(cfg clusterConfig) error {
	if _, err := findNodePID(cfg.layout); err != nil {
		return fmt.Errorf(`%w: start the cluster with "make up"`, err)
	}
	fmt.Print(shellExports(cfg, os.Getenv("PATH")))
	return nil
}
