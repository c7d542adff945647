/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"context"
	"math"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
)

// containerLimitInterval is how often FollowContainerLimit reads the cgroup.
const containerLimitInterval = time.Second

// FollowContainerLimit calls apply with the container's memory limit in bytes: once before it returns, and then after
// each change until ctx is done. Kubernetes resizes containers in place. Without a limit, apply is not called.
func FollowContainerLimit(ctx context.Context, logger *zap.Logger, apply func(limitBytes int64)) {
	var current int64
	update := func() (hasChanged bool) {
		// An error leaves the last limit in effect. For example, the process may be out of file descriptors.
		limit, err := memlimit.FromCgroup()
		limitBytes := int64(min(limit, math.MaxInt64))
		if err != nil || limitBytes == current {
			return false
		}
		current = limitBytes
		apply(limitBytes)
		return true
	}

	update()
	go func() {
		for retry.Sleep(ctx, containerLimitInterval) == nil {
			if update() {
				logger.Info("the container's memory limit has changed", zap.Int64("bytes", current))
			}
		}
	}()
}

// SetBufferBytes changes the memory limit for events, unless Config.BufferBytes has fixed that limit. Queued events
// that exceed a lower limit are counted as lost. It returns the limit that is now in effect.
func (c *Capture) SetBufferBytes(limit int64) int64 {
	if c.config.BufferBytes == 0 {
		c.limiter.SetLimit(limit)
		c.recorder.ApplyMemoryLimit()
	}
	return c.limiter.Limit()
}
