//go:build !linux

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import "syscall"

// hasRawSockets is false outside Linux, so all chunks pass through net/http.
const hasRawSockets = false

func rawReceive(uintptr, []byte) (int, syscall.Errno) { return 0, syscall.EINVAL }
func rawSend(uintptr, []byte) (int, syscall.Errno)    { return 0, syscall.EINVAL }
