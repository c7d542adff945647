/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package idleconn sends a request on a reused HTTP/1 connection, which no goroutine has watched while it was idle.
package idleconn

import "errors"

// ErrStale means that a connection cannot be reused. Nothing has been written to it.
var ErrStale = errors.New("stale connection")
