/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"fmt"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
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

// refusalError says that a sender may not deliver an event, until an operator corrects the sender or the server.
type refusalError struct {
	// status is the HTTP status: 401, 403, 404 for a path that takes no events, or 503: see [Routes.AreRemembered].
	status int
	reason string
	// holder names the sender's route or OIDC subject. It is empty if the sender is unknown.
	holder string
	// message states the remedy. It is returned to the sender and logged, so it must contain no secret.
	message string
}

func (e *refusalError) Error() string {
	return e.message
}

// refusalLimiter rate-limits log lines about refused events, per reason and sender, so that one sender cannot hide
// another's. Its map stays small, because only configured senders get their own entries.
type refusalLimiter struct {
	mu       sync.Mutex
	loggedAt map[[2]string]time.Time
}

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

// minRefusalStreak is how long a previously working table must refuse every event before it reports that. A shorter
// streak is usually a single bad sender.
const minRefusalStreak = time.Minute

// refusalStreak counts the events refused since the last accepted event. It is safe for concurrent use.
type refusalStreak struct {
	mu          sync.Mutex
	hasAccepted bool
	count       int
	first, last time.Time
	explanation string
}

// add records a refusal. explanation gives the reason and the remedy, and must not quote the event.
func (s *refusalStreak) add(now time.Time, explanation string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.count == 0 {
		s.first = now
	}
	s.count++
	s.last, s.explanation = now, explanation
}

func (s *refusalStreak) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hasAccepted, s.count = true, 0
}

// Refusal tells the operator why the handler refuses all events, and the remedy. It returns "" unless the handler has
// refused every event since it started, or for at least a minute.
func (h *Handler) Refusal() string {
	s := &h.streak
	s.mu.Lock()
	defer s.mu.Unlock()
	isBrief := s.hasAccepted && s.last.Sub(s.first) < minRefusalStreak
	if s.count == 0 || isBrief {
		return ""
	}
	return fmt.Sprintf("It has rejected %s in a row. The last one %s.", strutil.Count(s.count, "event"), s.explanation)
}
