/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
)

// What the build caches, the module cache and the cluster's folder take.
const (
	bytesToBuild = 25 << 30
	bytesToRun   = 3 << 30
)

// unfit says why the cluster can't run on this machine; nil where it can.
func unfit(s settings) error {
	needed := uint64(bytesToRun)
	if _, err := os.Stat(s.bin("kube-apiserver")); err != nil {
		needed = bytesToBuild
	}
	var disk syscall.Statfs_t
	if err := syscall.Statfs(s.Root, &disk); err != nil {
		return err
	}
	switch free := disk.Bavail * uint64(disk.Bsize); {
	case os.Geteuid() != 0:
		return cannotWork("it needs root, for namespaces, cgroups and mounts (try: sudo -E env PATH=\"$PATH\" make up)")
	case len(cgroupRoots()) == 0:
		return cannotWork("no cgroups are mounted under " + cgroupFolder)
	case len(s.Checkout) > longestCheckout:
		return cannotWork(fmt.Sprintf("the path of the checkout is %d bytes long and sockets' names may not be: clone it to a path of at most %d", len(s.Checkout), longestCheckout))
	case strings.ContainsAny(s.Checkout, " \t\n\"\\"):
		return cannotWork("the path of the checkout has spaces, quotes or backslashes: clone it to another one")
	case free < needed:
		return cannotWork(fmt.Sprintf("it needs %d GiB of disk, and %d are free", needed>>30, free>>30))
	}
	return nil
}

// cannotWork is an error that also says what to do instead.
func cannotWork(reason string) error {
	return errors.New("the cluster without Docker can't run here: " + reason + ".\n" +
		"Use kind instead, as docs/getting-started.md says, or a cluster with Knative Serving and Eventing, and a registry that it and you can reach.\n" +
		"    export KUBECONFIG=/path/to/its/kubeconfig\n" +
		"    export KO_DOCKER_REPO=registry.example.com/you")
}
