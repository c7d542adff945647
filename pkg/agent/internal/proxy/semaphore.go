/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package proxy

import "sync"

// semaphore hands out slots, whose number can change while they are held. To acquire a slot, send to tokens, which
// works in a select statement. To lower the limit, the semaphore fills the channel with tokens of its own.
type semaphore struct {
	tokens chan struct{}

	// mu guards the fields below.
	mu    sync.Mutex
	limit int
	// excess is the number of held slots beyond the limit. Their tokens stay in the channel when they are released.
	excess int
}

func newSemaphore(maxLimit int) *semaphore {
	return &semaphore{tokens: make(chan struct{}, maxLimit), limit: maxLimit}
}

func (s *semaphore) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.excess > 0 {
		s.excess--
		return
	}
	<-s.tokens
}

// setLimit changes the number of slots, which must not exceed the maxLimit of newSemaphore. It revokes no held slot.
func (s *semaphore) setLimit(limit int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.excess += s.limit - limit
	s.limit = limit
	for s.excess < 0 {
		<-s.tokens
		s.excess++
	}
	for s.excess > 0 && tryAcquire(s.tokens) {
		s.excess--
	}
}

// usage returns the number of held slots, and the limit.
func (s *semaphore) usage() (held, limit int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ownTokens := cap(s.tokens) - s.limit - s.excess
	return len(s.tokens) - ownTokens, s.limit
}
