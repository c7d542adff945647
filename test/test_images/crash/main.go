/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Crash simulates a crash of a container by aborting its PID 1. Run it as an ephemeral container that targets that
// container, so that the two share a PID namespace.
//
// It sends SIGABRT because the kernel does not deliver SIGKILL to PID 1 from inside the same namespace. A Go program
// exits immediately on SIGABRT, without any cleanup.
package main

import (
	"log"
	"os"
	"syscall"
)

const targetPID = 1

func main() {
	if os.Getpid() == targetPID {
		log.Fatal("crash is running as PID 1: run it as an ephemeral container with targetContainerName set")
	}
	if err := syscall.Kill(targetPID, syscall.SIGABRT); err != nil {
		log.Fatalf("failed to send SIGABRT to PID %d: %v", targetPID, err)
	}
}
