/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package delivery sends events to a sink, with retries, a circuit breaker, a dead letter sink and an optional spool.
//
// To follow an event, read [Sender.Enqueue], and then add, startAttempt, finishAttempt and decide in scheduler.go. The
// scheduler makes all decisions. The Sender, its workers and the spooler add the clock, the I/O and the building of
// smaller events. TestRandomScenarios states the promises that the policy keeps.
//
// An event is always in one of the states below, in which it waits in a queue or is in flight. A 2xx response in any
// state releases it as delivered. An isolated failure is one that follows the acceptance of another event.
//
//	           failover
//	   outage, ^   | failed
//	  room, or |   |
//	  shutdown |   v
//	Enqueue --> pending -- 403 --> refused -- later event accepted --> final attempt -- 403 --> released (lost)
//	             |   ^
//	    given up |   | without its body
//	             v   |
//	          dead letter -- given up --> released (lost)
//
// The policy:
//
//  1. No response, 5xx, 404, 408, 409 and 429 are retried. So are 401 and 403 without a dead letter sink (result.go).
//  2. A sink that is unreachable, refuses the sender or asks for a pause opens the circuit breaker, which delays all
//     events (breaker.go). With delivery.retry and no dead letter sink, any retryable failure does.
//  3. Otherwise each event gets a prompt first attempt. Events wait in lanes by type, which share a concurrency that
//     overload lowers. A lane that keeps failing throttles only its own retries (lane.go, queue.go).
//  4. An event is given up if it is rejected, is too large, or runs out of retries. It goes to the dead letter sink, or
//     else loses its body, or else is lost (retry.go, size.go, scheduler.stopRetrying).
//  5. planOverload decides what a full buffer or spool gives up (room.go), from running totals (occupancy.go). relieveOverload
//     carries that out (evict.go).
//  6. Events fail over to the dead letter sink for room, in a shutdown, and with delivery.retry in an outage
//     (failover.go).
//  7. An event that keeps getting 5xx while the sink accepts others is also tried in structured mode (fallback.go).
//  8. A refused event gets its final attempt ten seconds after the sink has accepted a later event (refusals.go).
//  9. An event is written to the spool after two seconds (spill.go). Each lane loads its own (restore.go).
//  10. Each attempt complies with the latest restrictions, also if its event is older than they are (restrict.go).
package delivery
