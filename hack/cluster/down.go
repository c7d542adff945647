/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"
)

// down shuts the cluster down and removes its state. It keeps the binaries, images and logs.
func down(ctx context.Context, cfg clusterConfig) error {
	if err := killNode(ctx, cfg.layout); err != nil {
		return err
	}

	// The node's mounts existed only in its own mount namespace. A mount that is visible here was
	// created by something else, and its contents must not be deleted.
	mountInfo, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return fmt.Errorf("list mounts: %w", err)
	}
	if strings.Contains(string(mountInfo), " "+cfg.stateDir()+"/") {
		return fmt.Errorf("a filesystem is mounted under %s: unmount it first", cfg.stateDir())
	}

	// A killed process remains in its cgroup for a short time after it exits.
	err = retry(ctx, 10*time.Second, func(context.Context) error {
		return removeCgroups(cfg.Name)
	})
	if err != nil {
		return err
	}
	return os.RemoveAll(cfg.stateDir())
}

// purge shuts the cluster down and removes the whole .cluster directory.
func purge(ctx context.Context, cfg clusterConfig) error {
	if err := down(ctx, cfg); err != nil {
		return err
	}
	return os.RemoveAll(cfg.rootDir)
}

// killNode kills the node process, if it is running, and waits until the kernel has killed all
// other processes in its PID namespace.
func killNode(ctx context.Context, l layout) error {
	pid, err := findNodePID(l)
	if errors.Is(err, errNodeNotRunning) {
		return nil
	}
	if err != nil {
		return err
	}

	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		return fmt.Errorf("kill node process: %w", err)
	}
	return retry(ctx, time.Minute, func(context.Context) error {
		if !nodeHasExited(pid) {
			return fmt.Errorf("node process %d has not exited", pid)
		}
		return nil
	})
}

// nodeHasExited reports whether the node process is gone or is a zombie with no running threads. Its
// last thread exits only after all other processes in the PID namespace have exited. The process
// then remains a zombie if the host's init process does not reap orphans.
func nodeHasExited(pid int) bool {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return true
	}
	status := string(data)
	return strings.Contains(status, "\nState:\tZ") && strings.Contains(status, "\nThreads:\t1\n")
}
