/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// bucketLock orders the changes to the files of a table, and admits them only while the table owns its bucket. It is
// safe for concurrent use.
type bucketLock struct {
	// rewrites is the rewrite lock, held by erasures, retention and merges. Acquire it before the write lock.
	rewrites *semaphore.Weighted
	// writes is the write lock, which a flush holds.
	writes           *semaphore.Weighted
	acquireOwnership func(context.Context) error
}

func newBucketLock(acquireOwnership func(context.Context) error) *bucketLock {
	return &bucketLock{
		rewrites:         semaphore.NewWeighted(1),
		writes:           semaphore.NewWeighted(1),
		acquireOwnership: acquireOwnership,
	}
}

// rewrite calls change with the rewrite lock. Flushes go on meanwhile.
func (l *bucketLock) rewrite(ctx context.Context, change func() error) error {
	return hold(ctx, l.rewrites, func() error { return l.ifOwner(ctx, change) })
}

func (l *bucketLock) write(ctx context.Context, change func() error) error {
	return hold(ctx, l.writes, func() error { return l.ifOwner(ctx, change) })
}

// betweenFlushes calls inspect with the write lock, without checking ownership. inspect must not change a block.
func (l *bucketLock) betweenFlushes(ctx context.Context, inspect func() error) error {
	return hold(ctx, l.writes, inspect)
}

func (l *bucketLock) ifOwner(ctx context.Context, change func() error) error {
	if err := l.acquireOwnership(ctx); err != nil {
		return err
	}
	return change()
}

func hold(ctx context.Context, lock *semaphore.Weighted, call func() error) error {
	if err := lock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer lock.Release(1)
	return call()
}
