/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package delivery sends events to a sink, with retries, a circuit breaker, a dead letter sink and an optional spool.
//
// To follow an event, read [Sender.Enqueue], and then add, startAttempt, finishAttempt and decide in scheduler.go. The
// scheduler makes all decisions. The Sender, its workers and the spooler add the clock, the I/O and the building of
// smaller events. TestRandomWorlds states the promises that the policy keeps.
//
// An event is always in one of the states below, in which it waits in a queue or is in flight. A 2xx response in any
// state releases the event from memory as delivered. Three states exist only to avoid losing events:
//
//   - refused: the sink has answered 403, which may come from an authorization policy that is only briefly wrong.
//   - settled: the sink has since accepted a later event, so another 403 is about this event and is final.
//   - offered: the event gets one attempt at the dead letter sink, and returns to pending if that attempt fails.
//
// The transitions are:
//
//	            offered
//	      outage ^   | failed
//	             |   v
//	Enqueue --> pending -- 403 --> refused -- later event accepted --> settled -- 403 --> released (lost)
//	             |   ^
//	    given up |   | without its data, if it is too large for both sinks
//	             v   |
//	          dead letter -- given up --> released (lost)
//
// The policy:
//
//  1. No response, 5xx, 404, 408, 409 and 429 are retried. So are 401 and 403 without a dead letter sink (result.go).
//  2. A sink that is unreachable, refuses the sender or asks for a pause opens the circuit breaker, which delays all
//     events (breaker.go). With delivery.retry and no dead letter sink, any retryable failure does.
//  3. Otherwise each event gets a prompt first attempt. Events wait in lanes by type and size, which share a concurrency
//     that overload lowers. A lane that keeps failing throttles only its own retries (lane.go, queue.go).
//  4. An event goes to the dead letter sink if it fails permanently or runs out of retries, and is lost without one. It
//     has delivery.retry retries, or else ten if there is a dead letter sink, or else no limit (retry.go).
//  5. An event that keeps failing while the sink accepts others gives way when room is short, or after a day (room.go).
//  6. With delivery.retry and a dead letter sink, an event waits in an outage only as long as its retries would have
//     taken. Events that are spooled, or may be too large, are then offered instead of given up (offers.go).
//  7. An event that proves too large is shortened, then dead-lettered, and then sent without its data (ladder.go).
//  8. An event that keeps getting 5xx while the sink accepts others is also tried in structured mode (fallback.go).
//  9. A refused event is settled ten seconds after the sink has accepted a later event. When memory is full, refused
//     events are dropped first (refusals.go).
//  10. An event that has waited two seconds is moved to the spool (spill.go). Each lane loads its own (restore.go).
//  11. Each attempt complies with the latest restrictions, also if its event is older than they are (restrict.go).
package delivery
