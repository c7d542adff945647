//go:build !linux

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package progress

import "net"

func sendQueueBytes(net.Conn) int { return 0 }
