/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"syscall"
)

const (
	gibibyte = 1 << 30
	// minFreeBytes is the disk space that a running cluster needs for its images, logs and volumes.
	minFreeBytes = 3 * gibibyte
	// coldBuildBytes is the disk space that a build needs if Go's build cache and module cache are empty.
	coldBuildBytes = 25 * gibibyte
)

// runPreflightChecks returns an error if the cluster cannot run on this host.
func runPreflightChecks(l layout) error {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(l.rootDir, &stat); err != nil {
		return fmt.Errorf("statfs %s: %w", l.rootDir, err)
	}
	freeBytes := stat.Bavail * uint64(stat.Bsize)

	switch {
	case os.Geteuid() != 0:
		return preflightError(
			`root is required for namespaces, cgroups and mounts (try: sudo -E env PATH="$PATH" make up)`)
	case len(cgroupRoots()) == 0:
		return preflightError("no cgroup hierarchy is mounted under " + cgroupMountPoint)
	case len(l.checkoutDir) > maxCheckoutPathLength:
		return preflightError(fmt.Sprintf(
			"the checkout path is too long for Unix sockets (%d bytes, maximum %d): clone to a shorter path",
			len(l.checkoutDir), maxCheckoutPathLength))
	case strings.ContainsAny(l.checkoutDir, " \t\n\"\\"):
		return preflightError("the checkout path contains whitespace, quotes or backslashes: clone to another path")
	case freeBytes < minFreeBytes:
		return preflightError(fmt.Sprintf(
			"not enough disk space: %d GiB required, %d GiB free", minFreeBytes/gibibyte, freeBytes/gibibyte))
	}

	// This is only a warning, because Go's caches take most of the space, and another checkout may have filled them.
	needsBuild := !l.hasBinaries("traefik")
	if needsBuild && freeBytes < coldBuildBytes {
		log.Printf("warning: %d GiB of disk space is free, and the build needs up to %d GiB if Go's caches are empty",
			freeBytes/gibibyte, coldBuildBytes/gibibyte)
	}
	return nil
}

// preflightError returns an error that explains why the cluster cannot run and lists alternatives.
func preflightError(reason string) error {
	return errors.New("cannot run the local cluster on this host: " + reason + ".\n" +
		"Use kind instead (see docs/install/README.md), or any cluster with Knative Serving and Eventing\n" +
		"and a registry that both you and the cluster can reach:\n" +
		"    export KUBECONFIG=/path/to/kubeconfig\n" +
		"    export KO_DOCKER_REPO=registry.example.com/you")
}
