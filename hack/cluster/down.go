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

// down ends the cluster and removes its state. What was built, the images and
// the logs stay.
func down(ctx context.Context, s settings) error {
	if err := endNode(ctx, s.layout); err != nil {
		return err
	}
	// The node's mounts were never the machine's. Whatever else is mounted there
	// isn't ours to empty.
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return err
	}
	if strings.Contains(string(mounts), " "+s.state()+"/") {
		return fmt.Errorf("something is mounted below %s: unmount it first", s.state())
	}
	// A killed process leaves its cgroup a moment after it is gone.
	if err := await(ctx, 10*time.Second, func(context.Context) error { return removeCgroups(s.Name) }); err != nil {
		return err
	}
	return os.RemoveAll(s.state())
}

// endNode kills the node, and waits until the kernel has ended all its processes.
func endNode(ctx context.Context, l layout) error {
	pid, err := nodeProcess(l)
	if errors.Is(err, errNoNode) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		return fmt.Errorf("killing the node: %w", err)
	}
	return await(ctx, time.Minute, func(context.Context) error {
		// Its last thread waits for the others of its namespace. Then it stays a
		// zombie on a machine where nobody collects orphans.
		data, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if status := string(data); err != nil || strings.Contains(status, "\nState:\tZ") && strings.Contains(status, "\nThreads:\t1\n") {
			return nil
		}
		return fmt.Errorf("the node, process %d, doesn't end", pid)
	})
}
