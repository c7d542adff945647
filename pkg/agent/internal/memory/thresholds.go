/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package memory

// This file is the table of all thresholds that divide the memory limit. They depend on each other, so read the whole
// table before you change one. docs/reference/delivery.md and docs/guides/sizing.md state several of the values.
//
// The end of a name gives its unit:
//
//	...Backlog  a value of Limiter.Backlog. Package delivery also applies these to the spool.
//	...Usage    Limiter.Committed as a share of the limit. See Limiter.Exceeds.
//	...Divisor  a budget of 1/n of the limit for one purpose.

// These are the backlogs at which the sidecar changes its behavior, in ascending order. The backlog grows while the
// sink is slow or down.
const (
	// OverloadCauseBacklog is the part of a full backlog that unbuilt events must hold to be reported as its cause.
	OverloadCauseBacklog = FullBacklog / 2
	// LargeBodyBacklog is the backlog above which a new large body is shortened. The rest is for other exchanges.
	LargeBodyBacklog = 0.5
	// SizeSuspicionBacklog is the backlog above which a failure may be attributed to the size of an event at once,
	// although the sink has accepted that size before.
	SizeSuspicionBacklog = 0.68
	// EndPauseBacklog ends the pause of a new pod, early enough to build its events before any exchange is shed.
	EndPauseBacklog = 0.7
	// FullBacklog is the backlog above which the buffer or the spool is full. The overload steps of package delivery
	// then run, and new exchanges are shed if those steps cannot free enough.
	FullBacklog = 0.8
	// ShedBacklog is the backlog above which exchanges are shed even if the overload steps can free enough.
	ShedBacklog = 0.9
	// CriticalBacklog is the backlog above which any event that got a 403 is dropped. After that, any body is dropped
	// while usage events are waiting.
	CriticalBacklog = 0.93
)

// These are the parts of the backlog that limit an overload step.
const (
	// KeptBodyBacklog is kept for the bodies of failing events, because the sidecar cannot know whether any subscriber
	// has received them.
	KeptBodyBacklog = 0.5
	// KeptFailingBacklog is kept for events that keep failing, so that a burst of other events cannot displace a few.
	KeptFailingBacklog = 0.25
	// StepMarginBacklog is how much more than necessary a step frees, because it reads all events to find the oldest.
	StepMarginBacklog = 0.02
)

// These are the usages at which the sidecar changes its behavior, in ascending order. Unlike the backlog, the usage
// includes open exchanges, connections and delivery attempts.
const (
	// PausedUnsampledUsage is the usage below which a pause also keeps the exchanges that only later settings may select.
	PausedUnsampledUsage = 0.125
	// PausedBodyUsage is the usage above which the events that wait in a pause release their bodies.
	PausedBodyUsage = 0.5
	// LargeBodyUsage is the usage up to which a large body is captured completely.
	LargeBodyUsage = 0.5
	// ConnectionShortageUsage is the usage above which WebSockets and gRPC streams are told that memory is short.
	ConnectionShortageUsage = 0.5
	// SpillUsage is the usage above which events are written to the spool at once. It includes spare reservations.
	SpillUsage = 0.5
	// PressureUsage is the usage above which responses are decoded as they arrive. See Limiter.IsUnderPressure.
	PressureUsage = 0.75
	// RetainedUsage limits what idle WebSockets and gRPC streams keep, which no delivery frees.
	RetainedUsage = 0.75
	// EndPauseUsage ends the pause of a new pod. Open exchanges can fill the memory without raising the backlog.
	EndPauseUsage = 0.97
)

// These are the budgets of the Limiter itself.
const (
	// headroomDivisor is the part that bodies cannot use, so that events can still be sent without them.
	headroomDivisor = 16
	// spareHeadroomDivisor is the part that spare reservations leave free.
	spareHeadroomDivisor = 2
	// minBacklogCapacityDivisor is the least memory that Limiter.Backlog assumes to be available for undelivered events.
	minBacklogCapacityDivisor = 8
)

// These are the budgets of package exchange.
const (
	// LargeBodyDivisor limits one large body.
	LargeBodyDivisor = 4
	// BuildBatchDivisor limits the events that are built in parallel. BuildBatchFreeDivisor limits them too, but divides
	// Limiter.FreeWithHeadroom instead of the limit.
	BuildBatchDivisor     = 16
	BuildBatchFreeDivisor = 4
)

// These are the budgets of package delivery.
const (
	// AttemptsDivisor limits the connections and buffers of the concurrent attempts at each destination.
	AttemptsDivisor = 2
	// HangingDivisor limits the events of hanging attempts, because an event in flight cannot leave the memory.
	HangingDivisor = 3
	// OversizedDivisor limits the events that are too large for the sink and wait for a failing dead letter sink.
	OversizedDivisor = 4
	// ReadAheadDivisor limits all events that are loaded from the spool, apart from one segment for each budget.
	ReadAheadDivisor = 4
	// TypeReadAheadDivisor limits the loaded events of one type and size class. Those that have failed before get as
	// much again. Events that a full spool cannot take back do not count while the usage is at most SpillUsage.
	TypeReadAheadDivisor = 16
	// OpenExchangesDivisor is the part that attempts leave for the bodies of open exchanges. With less, new exchanges
	// are not logged while the number of concurrent attempts grows.
	OpenExchangesDivisor = 20
	// SegmentDivisor limits the events of one spool segment.
	SegmentDivisor = 32
)
