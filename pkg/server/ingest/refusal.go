/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"sync"
	"time"
)

// refusalLogInterval is the time between two log lines about the same kind of refusal.
const refusalLogInterval = time.Minute

// The reasons for which a sender is not authorized.
const (
	reasonRoute     = "route"
	reasonToken     = "token"
	reasonSubject   = "subject"
	reasonNamespace = "namespace"
)

// refusalError says that a sender may not deliver an event, however often it tries.
type refusalError struct {
	// status is 401 or 403. Knative would retry a 404.
	status int
	reason string
	// holder names the holder of the sender's grant. It is empty if the sender has no grant.
	holder string
	// message has the remedy, and no secret. The sender and the log both get it.
	message string
}

func (e *refusalError) Error() string {
	return e.message
}

// refusalLimiter limits the log for each reason and holder, so that one sender cannot hide the refusals of another. The
// configuration bounds its size.
type refusalLimiter struct {
	mu       sync.Mutex
	loggedAt map[[2]string]time.Time
}

// allow reports whether to log a refusal.
func (l *refusalLimiter) allow(refusal *refusalError, now time.Time) bool {
	key := [2]string{refusal.reason, refusal.holder}

	l.mu.Lock()
	defer l.mu.Unlock()
	if last, exists := l.loggedAt[key]; exists && now.Sub(last).Abs() < refusalLogInterval {
		return false
	}
	if l.loggedAt == nil {
		l.loggedAt = make(map[[2]string]time.Time)
	}
	l.loggedAt[key] = now
	return true
}
