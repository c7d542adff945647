/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const retryInterval = 300 * time.Millisecond

// retry calls attempt until it succeeds or returns a permanentError, or until the timeout expires.
// A timeout error wraps the error of the last attempt.
func retry(ctx context.Context, timeout time.Duration, attempt func(context.Context) error) error {
	timeoutCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	var lastErr error
	for {
		err := attempt(timeoutCtx)
		if err == nil {
			return nil
		}
		if _, isPermanent := errors.AsType[permanentError](err); isPermanent {
			return err
		}
		// If the timeout interrupted this attempt, the previous error is more informative.
		if lastErr == nil || timeoutCtx.Err() == nil {
			lastErr = err
		}

		select {
		case <-timeoutCtx.Done():
		case <-time.After(retryInterval):
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if timeoutCtx.Err() != nil {
			return fmt.Errorf("timed out after %s: %w", timeout, lastErr)
		}
	}
}

// retryWhileNodeRuns is like retry, but fails immediately if the node process has exited.
func retryWhileNodeRuns(
	ctx context.Context, l layout, timeout time.Duration, attempt func(context.Context) error,
) error {
	return retry(ctx, timeout, func(ctx context.Context) error {
		if _, err := findNodePID(l); err != nil {
			return permanentError{err}
		}
		return attempt(ctx)
	})
}

// permanentError marks an error that retrying cannot fix.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }
