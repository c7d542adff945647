/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"syscall"
	"time"
)

// timerSlack is how late the kernel may end a sleep. It does not delay network events. See PR_SET_TIMERSLACK(2const).
const timerSlack = 2 * time.Millisecond

// raiseTimerSlack quiets the runtime's monitor thread, which wakes every 20 µs after each pause between requests. With
// small requests, those wake-ups take a sixth of the agent's CPU time (see "make bench SUITE=agent").
func raiseTimerSlack() {
	// Ignore the error. The call fails in a build with cgo, and the agent then just uses more CPU.
	_, _, _ = syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, uintptr(timerSlack), 0)
}

// endWithParent returns the attributes of a child process that the kernel kills when the agent ends, even by a crash.
func endWithParent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}
