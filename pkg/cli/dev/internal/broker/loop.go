/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package broker

import (
	cloudevents "github.com/cloudevents/sdk-go/v2/event"
)

// hop is the last reply in a chain of replies. A nil hop is the empty chain. The TTL bounds the length of a chain.
type hop struct {
	// queue is the Trigger whose subscriber has replied.
	queue     *triggerQueue
	replyType string
	isEcho    bool
	previous  *hop
}

// includes reports whether a Trigger has replied in the chain.
func (h *hop) includes(queue *triggerQueue) bool {
	for ; h != nil; h = h.previous {
		if h.queue == queue {
			return true
		}
	}
	return false
}

// reportLoops marks each Trigger that occurs more than once in a chain of replies as looping, and calls its OnLoop.
// Call it with Broker.mu held, when the TTL or the queue limit has ended the chain.
func (h *hop) reportLoops() {
	for ; h != nil; h = h.previous {
		if h.queue.isLooping || !h.previous.includes(h.queue) {
			continue
		}
		h.queue.isLooping = true
		if h.queue.OnLoop != nil {
			h.queue.OnLoop(h.replyType)
		}
	}
}

func isEcho(reply, cause cloudevents.Event) bool {
	return reply.Source() == cause.Source() && reply.ID() == cause.ID() && reply.Type() == cause.Type()
}
