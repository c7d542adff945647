/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import "github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"

// remedy is a way to make room. The values are in the order in which they apply.
type step int

const (
	failOver step = iota
	failOverUsage
	shortenLargeBody
	dropFailingBody
	evictFailingEvent
	dropAnyBody
	stepCount
)

// occupancy says what fills a room, in shares of it.
type occupancy struct {
	backlog, bodies, waitingUsage float64
	// leaving is held by the events that are on their way to a dead letter sink that works. stalled is the part
	// for which that is in doubt, because an attempt hangs.
	leaving, stalled float64
	// eligible is held by the events to which a remedy can be applied.
	eligible [stepCount]float64
}

// plan is the next step for a room: the remedy is to free share, oldest event first. If that is 0, there is none.
type plan struct {
	step  step
	share float64
	// sheds is true if new exchanges are to be shed.
	sheds bool
}

// planOverload decides what a room gives up. docs/reference/delivery.md prints its list. A step changes what the later
// ones may take, so a plan has only the first that can free anything.
func planOverload(o occupancy) (p plan) {
	excess := o.backlog - o.leaving - memory.FullBacklog
	var available float64
	consider := func(r step, excess, allowance float64) {
		share := max(min(o.eligible[r], allowance), 0)
		available += share
		if p.share == 0 && share > 0 && excess > 0 {
			p.step, p.share = r, min(share, excess+memory.StepMarginBacklog)
		}
	}

	consider(failOver, excess, 1)
	consider(failOverUsage, excess, 1)
	consider(shortenLargeBody, excess, 1)
	consider(dropFailingBody, excess, o.bodies-memory.KeptBodyBacklog)
	consider(evictFailingEvent, excess, o.eligible[evictFailingEvent]-memory.KeptFailingBacklog)
	p.sheds = excess > available || o.backlog > memory.ShedBacklog
	if o.waitingUsage > 0 { // Usage events are not shed, so they keep coming.
		consider(dropAnyBody, o.backlog-o.leaving+o.stalled-memory.CriticalBacklog, 1)
	}
	return p
}
