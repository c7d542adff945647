/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package agentconfig

import "math"

const (
	// minHeadroomBytes is the minimum reserved for memory that the kernel charges to the container but the Go runtime
	// does not track.
	minHeadroomBytes = 16 << 20

	// defaultEventMemoryBytes is the memory limit for events if the Go runtime has no memory limit.
	defaultEventMemoryBytes = 32 << 20

	// maxEventMemoryBytes caps the memory limit for events. For a container without a limit, cgroup v1 reports the
	// limit of all pods together, which is almost the whole memory of the node.
	maxEventMemoryBytes = 1 << 30
)

// RuntimeMemoryLimit returns the GOMEMLIMIT for an agent container with the given memory limit, both in bytes.
//
// A quarter of the limit, and at least 16 MiB, is left as headroom. The kernel also charges the container for the
// binary's pages, socket buffers and the spool's page cache, and the runtime can exceed its limit until a garbage
// collection finishes.
func RuntimeMemoryLimit(containerLimit int64) int64 {
	headroom := max(containerLimit/4, minHeadroomBytes)
	return max(0, containerLimit-headroom)
}

// EventMemoryLimit returns how many bytes events may use under the given GOMEMLIMIT. As in debug.SetMemoryLimit,
// math.MaxInt64 means that the runtime has no limit.
//
// Events get a third of the limit. Released events can occupy another third until they are garbage collected, and the
// rest is for in-flight exchanges.
func EventMemoryLimit(runtimeLimit int64) int64 {
	if runtimeLimit == math.MaxInt64 {
		return defaultEventMemoryBytes
	}
	return min(runtimeLimit/3, maxEventMemoryBytes)
}
