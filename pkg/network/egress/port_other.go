//go:build !linux

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package egress

// yieldLocalPort does nothing, because pods run on Linux.
func yieldLocalPort(uintptr) {}
