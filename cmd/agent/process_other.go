//go:build !linux

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import "syscall"

func raiseTimerSlack() {}

func endWithParent() *syscall.SysProcAttr { return nil }
