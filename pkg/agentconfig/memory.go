/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import "math"

// leastOutside is what the kernel counts and the Go runtime doesn't, however small the container is.
const leastOutside = 16 << 20

// mostEvents is what events may hold however large the limit is. Without one of the container, cgroup v1 shows that of
// all pods, which is almost the node's memory.
const mostEvents = 1 << 30

// RuntimeMemoryLimit is the Go runtime's part (GOMEMLIMIT) of the memory limit of an agent's container. A quarter stays
// outside: the program's pages, buffers of sockets and the page cache of a spool are the kernel's to count, and a
// runtime at its limit may overshoot it until a collection ends.
func RuntimeMemoryLimit(limit int64) int64 { return max(0, limit-max(limit/4, leastOutside)) }

// EventMemoryLimit is the part of the runtime's memory that events may hold. What they have released takes as much again
// until it is collected, and the rest is for exchanges that are under way. A runtime without a limit has that of
// math.MaxInt64.
func EventMemoryLimit(runtime int64) int64 {
	if runtime == math.MaxInt64 {
		return 32 << 20
	}
	return min(runtime/3, mostEvents)
}
