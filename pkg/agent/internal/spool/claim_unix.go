//go:build unix

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package spool

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// claimDirectory locks lockFile until it is closed, and checks that directory is writable. The check writes nothing,
// because a spool on a full disk must still open to be emptied.
func claimDirectory(directory string, lockFile *os.File) error {
	err := unix.Flock(int(lockFile.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return errors.New("another sidecar uses it: unless that one is about to stop, give each pod its own directory")
	}
	if err != nil {
		return err
	}
	return unix.Access(directory, unix.W_OK)
}
