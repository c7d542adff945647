/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"fmt"
	"os"
	"syscall"
)

// withClusterLock calls fn while holding an exclusive lock, which serializes the commands that
// modify a checkout's cluster. The kernel releases the lock if the process dies.
func withClusterLock(l layout, fn func() error) error {
	if err := os.MkdirAll(l.rootDir, 0o755); err != nil {
		return err
	}
	file, err := os.OpenFile(l.clusterLockFile(), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return err
	}
	defer file.Close()

	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		fmt.Fprintln(os.Stderr, "waiting for another cluster command in this checkout to finish")
		if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX); err != nil {
			return fmt.Errorf("lock %s: %w", l.clusterLockFile(), err)
		}
	}
	return fn()
}
