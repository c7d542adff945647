/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package delivery sends events to a sink, with retries, a circuit breaker, a dead letter sink and an optional spool.
//
// To follow an event, read [Sender.Enqueue], and then the scheduler's add, startAttempt, finishAttempt and decide.
// TestRandomScenarios states the promises that the package keeps.
//
// # Types
//
// The [Sender] adds the clock, the lock and the I/O. Its workers make the attempts, and its spooler reads and writes
// the spool. The scheduler moves each event from state to state, and does no I/O. It consists of the parts below, each
// in a file of its own. No part refers back to the scheduler.
//
// These parts own the state:
//
//	queueSet     The waiting events. It has a queue for each destination, with a circuitBreaker and a typeQueue for
//	             each event type, and the denials, which hold the events that got a 403.
//	inFlightSet  The events in flight, and the memory for their attempts.
//	entryTotals  The state of each entry, and the totals by state and class. Only its setState changes a state.
//	sizePolicy   The evidence that an event is too large, and the form in which it is sent.
//	spoolLedger  The unread segments of the spool, and the events in memory that are also on disk.
//	shutdown     The progress of a shutdown.
//	counters     The sequence numbers, and the counts of outcomes.
//
// These parts choose events or segments. They remove the chosen events from their queues, and the scheduler then applies
// the decision:
//
//	overloadPlanner  What a full buffer or spool drops, and when exchanges are shed. Add an overload step here.
//	failoverPlanner  Which events go to the dead letter sink in an outage or a shutdown.
//	spillPlanner     Which events are written to the spool.
//	restorePlanner   Which segment is loaded next.
//
// Package memory has all thresholds that divide the memory limit.
//
// # Locks
//
// Sender.mu protects the scheduler, all its parts and all entries. Requests take that lock too, so it is never held
// during I/O, or while a body is shortened or redacted. Without the lock, a worker may read the entry of its attempt,
// but not its state, which closing the scheduler changes. The caller of startSpill or relieveOverload may read the
// entries that it got, because they are in no queue. Sender.restrictMu lets one worker at a time apply restrictions,
// and is locked before Sender.mu. Only the spooler's goroutine uses the spool.
//
// # States
//
// A queued event is always in one of the states below, in which it waits or is in flight. A 2xx response in any state
// releases it as delivered.
//
//	            failover
//	    outage,  ^   | failed
//	  overload,  |   |
//	   shutdown  |   v
//	Enqueue --> pending -- 403 --> denied -- later event accepted --> final attempt -- 403 --> released (lost)
//	             |   ^
//	    retries  |   | without its body
//	       stop  v   |
//	          dead letter -- retries stop --> released (lost)
//
// # Policy
//
// An isolated failure is one that follows the acceptance of another event.
//
//  1. No response, 5xx, 404, 408, 409 and 429 are retried. So are 401 and 403 without a dead letter sink (result.go).
//  2. A sink that is unreachable, denies the sender or asks for a pause opens the circuit breaker, which delays all
//     events (breaker.go). With delivery.retry and no dead letter sink, any retryable failure does.
//  3. Otherwise each event gets a prompt first attempt. The event types share a concurrency limit, which falls when the
//     sink is overloaded. A type that keeps failing throttles only its own retries (typequeue.go, queue.go).
//  4. The retries of an event stop if it is rejected, is too large, or has used them up. It then goes to the dead letter
//     sink. If that is not possible, it is sent without its body, or is lost (retry.go, size.go, stopRetrying).
//  5. A full buffer or spool frees space in a fixed order of steps (overload.go).
//  6. Events fail over to the dead letter sink in an overload, in a shutdown, and with delivery.retry in an outage
//     (failover.go).
//  7. An event that keeps getting 5xx while the sink accepts others is also tried in structured mode (fallback.go).
//  8. A denied event gets its final attempt ten seconds after the sink has accepted a later event (denials.go).
//  9. An event is written to the spool after two seconds (spill.go). Each type is loaded separately (restore.go).
//  10. Each attempt complies with the latest restrictions, also if its event is older than they are (restrict.go).
package delivery
