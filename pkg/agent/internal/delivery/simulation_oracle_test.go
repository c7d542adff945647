/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"cmp"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
)

// These figures are from docs/reference/delivery.md. The oracle does not share the sidecar's constants, so that it
// notices when one of those changes.
const (
	// A body of up to smallBodyBytes is never dropped.
	smallBodyBytes = 4 << 10
	// An attempt that hangs ends after attemptTimeout. While attempts hang, the next starts within hangingStartInterval.
	attemptTimeout       = 30 * time.Second
	hangingStartInterval = 100 * time.Millisecond
	// An event is in the spool after spoolDelay.
	spoolDelay = 2 * time.Second
	// A shutdown waits for events between minDrain and maxDrain. It sends them to the dead letter sink after
	// drainBeforeDeadLetters, and does not wait for those that have failed among others for maxFailingInDrain.
	minDrain, maxDrain     = 30 * time.Second, 260 * time.Second
	drainBeforeDeadLetters = 20 * time.Second
	maxFailingInDrain      = 200 * time.Second
	// longestBackoff precedes the last of an event's ten retries.
	longestBackoff = 103 * time.Second
)

const (
	// patience covers an attempt that times out, the longest cooldown, and the backlog.
	patience = time.Minute
	// reactionTime is how long the overload steps may take to react.
	reactionTime = 300 * time.Millisecond
	// safeShare is the share of the buffer up to which nothing may be dropped for lack of memory.
	safeShare = 0.65
)

// oracle derives from a scenario and from the manual what the sidecar must do, and what is exempt. It is complete before
// the run begins and cannot see the history, so no behavior of the sidecar can extend an exemption.
type oracle struct {
	scenario
	offers []*offer
	// fullAt is the earliest time at which the buffer or the spool can be close to full, or forGood.
	fullAt time.Duration
	// hangWaits are the periods in which hanging attempts may delay others.
	hangWaits []failure
	// reachesSink is true if the last process is certain to reach the sink before the shutdown.
	reachesSink bool
}

func newOracle(s scenario) *oracle {
	o := &oracle{scenario: s, offers: s.listOffers()}
	o.fullAt, o.hangWaits = o.findFullTime(), o.findHangWaits()
	o.reachesSink = slices.ContainsFunc(o.offers, func(e *offer) bool {
		isUnreachable := func(f failure) bool { return f.answer == noConnection && f.overlaps(e.at, e.at+patience) }
		isOfLastProcess := o.killAt == forGood || e.at > o.killAt
		isSent := e.at < min(o.fullAt, o.payloadNoneAt) && e.kind != o.forbidden
		return isOfLastProcess && isSent && !slices.ContainsFunc(o.outages, isUnreachable)
	})
	return o
}

// capacity returns the memory for waiting events, while attempts take none.
func (o *oracle) capacity() float64 { return float64(o.bufferBytes()) * 15 / 16 }

// attemptBytes returns the most memory that so many attempts in flight can take.
func (o *oracle) attemptBytes(count int) float64 {
	const freeAttempts, bytesPerAttempt = 64, 32 << 10
	return float64(min(int64(max(count-freeAttempts, 0))*bytesPerAttempt, o.bufferBytes()/2))
}

// halfFullTime returns the earliest time at which nearly half of the buffer can be in use. From then on, a large body may
// not be captured. It has the assumptions of findFullTime.
func (o *oracle) halfFullTime() time.Duration {
	var bytes float64
	for i, e := range o.offers {
		if bytes += float64(e.body.bytes + event.MinOverhead); bytes+o.attemptBytes(i) > 0.45*float64(o.bufferBytes()) {
			return e.at
		}
	}
	return forGood
}

// findFullTime assumes that no event leaves, and that each has an attempt in flight.
func (o *oracle) findFullTime() time.Duration {
	const bytesPerBlock = 4 << 10
	var bytes float64
	for i, e := range o.offers {
		bytes += float64(e.body.bytes + event.MinOverhead)
		if o.hasSpool && o.tightBytes > 0 {
			bytes += bytesPerBlock
		}
		if bytes > safeShare*(o.capacity()-o.attemptBytes(i)) {
			return e.at
		}
	}
	return forGood
}

// shedTime returns the earliest time at which an event may be shed. Under steady traffic, that is when the overload
// steps can no longer free enough.
func (o *oracle) shedTime() time.Duration {
	switch {
	case !o.isSteady:
		return o.fullAt
	case o.hasWorkingDeadLetterSink(), len(o.outages) == 0: // The failing events are dead-lettered or evicted.
		return forGood
	}
	return o.timeAbove(0.75, func(e *offer) int {
		if e.body.chat != nil {
			return e.body.chat.shortenedBytes
		}
		return e.body.bytes
	})
}

// timeAbove returns when all events so far first exceed a share of the capacity, if their bodies have the given size.
func (o *oracle) timeAbove(share float64, bodyBytes func(*offer) int) time.Duration {
	var bytes float64
	for _, e := range o.offers {
		if bytes += float64(bodyBytes(e) + event.MinOverhead); bytes > share*o.capacity() {
			return e.at
		}
	}
	return forGood
}

// smallestBody returns the size of the body of e after the overload steps.
func (o *oracle) smallestBody(e *offer) int {
	if o.isKServe || e.body.bytes <= smallBodyBytes {
		return e.body.bytes
	}
	return 0
}

// keepsBodies reports whether the owner has chosen complete events over new ones.
func (o *oracle) keepsBodies() bool {
	return o.isKServe || (o.retry != nil && o.hasDeadLetterSink)
}

func (o *oracle) hasWorkingDeadLetterSink() bool {
	return o.hasDeadLetterSink && o.deadLetterOutage.answer == "" && !o.limitsDeadLetters
}

// failsAmongOthers reports whether the sink can keep failing some events while it accepts others.
func (o *oracle) failsAmongOthers() bool {
	return o.subscriber.answer != "" || o.partition.answer != "" || o.poison != "" || o.tooLarge != ""
}

// mayFail reports whether an attempt to send e can fail.
func (o *oracle) mayFail(e *offer) bool {
	return e.isPoisoned || !o.fits(e.body.bytes) || e.kind == o.forbidden || overlapping(o.failuresOf(e), e.at, forGood) >= 0
}

// mayDropBodies reports whether an overload step may drop a body that is not large.
func (o *oracle) mayDropBodies() bool {
	if o.keepsBodies() || o.fullAt == forGood {
		return false
	}
	maySubscriberFail := o.failsAmongOthers() || slices.ContainsFunc(o.outages, func(f failure) bool {
		return slices.Contains([]answer{"500", "502", "504", hangs}, f.answer)
	})
	return o.hasUsageEvents || (maySubscriberFail && !o.hasWorkingDeadLetterSink())
}

// minCompleteBytes returns how much of the bodies that can be dropped must outlast an outage under steady traffic. The
// manual keeps half of the buffer for them, which includes their attributes.
func (o *oracle) minCompleteBytes() (bytes int) {
	if !o.isSteady || o.hasUsageEvents || o.failsAmongOthers() {
		return 0
	}
	for _, e := range o.offers {
		if e.body.class() == "medium" {
			bytes += e.body.bytes + event.MinOverhead
		}
	}
	return min(bytes, int(0.45*o.capacity()))
}

// mayRunOutOfRetries reports whether any event may be lost with the reason "retries".
func (o *oracle) mayRunOutOfRetries() bool {
	switch {
	case o.hasWorkingDeadLetterSink():
		return false
	case o.retry != nil, o.hasDeadLetterSink:
		return true
	}
	var failingBytes int64
	for _, e := range o.offers {
		if o.mayFail(e) {
			failingBytes += int64(o.smallestBody(e)) + event.MinOverhead
		}
	}
	// Attempts may hold half of the buffer, and a quarter of the rest is kept for failing events.
	return o.fullAt != forGood && o.failsAmongOthers() && failingBytes > o.bufferBytes()/10
}

// mustQueueUsage reports whether bodies must have been dropped for the usage event e. A burst leaves no time for that, a
// hanging attempt cannot release its body, and the step applies only while other usage events are waiting.
func (o *oracle) mustQueueUsage(e *offer) bool {
	if o.keepsBodies() || o.hangsAnywhere() || e.at >= o.timeAbove(safeShare, o.smallestBody) {
		return false
	}
	var burstBytes int64
	var isUsageWaiting bool
	for _, other := range o.offers {
		failsBoth := func(f failure) bool { return f.overlaps(other.at, other.at) && f.overlaps(e.at, e.at) }
		switch {
		case other.at > e.at:
		case other.at > e.at-reactionTime:
			burstBytes += int64(other.body.bytes) + event.MinOverhead
		case other.kind == cloudevent.KindUsage && o.retry == nil && !o.hasDeadLetterSink:
			isUsageWaiting = isUsageWaiting || slices.ContainsFunc(o.outages, failsBoth)
		}
	}
	return isUsageWaiting && burstBytes <= o.bufferBytes()/50
}

func (s *scenario) hangsAnywhere() bool {
	failures := append(slices.Clip(s.outages), s.subscriber, s.deadLetterOutage)
	return s.poison == hangs || s.tooLarge == hangs ||
		slices.ContainsFunc(failures, func(f failure) bool { return f.answer == hangs })
}

// mayBeKilled reports whether e is too young for the spool when the sidecar is killed.
func (o *oracle) mayBeKilled(e *offer) bool {
	return e.at <= o.killAt && o.killAt-e.at < spoolDelay+reactionTime
}

// fullestForm returns the size of the fullest permitted form of e that the sink takes when it is healthy, or -1.
func (o *oracle) fullestForm(e *offer) int {
	switch {
	case e.isPoisoned, e.kind == o.forbidden:
		return -1
	case o.payloadNoneAt < o.waitEnd(e) && o.isKServe:
		return -1
	case o.payloadNoneAt < o.waitEnd(e):
		return 0
	case o.fits(e.body.bytes):
		return e.body.bytes
	case o.isKServe:
		return -1
	case e.body.chat != nil && o.fits(e.body.chat.shortenedBytes):
		return e.body.chat.shortenedBytes
	default:
		return 0
	}
}

// waitEnd returns when e should have arrived. What happens later exempts nothing. Otherwise an event that is lost would
// meet every later failure, change of the settings and full buffer.
func (o *oracle) waitEnd(e *offer) time.Duration {
	failures := o.failuresOf(e)
	end := healthyFrom(failures, e.at) + patience
	if end > e.at+patience {
		end = healthyFrom(append(failures, o.subscriber), e.at) + patience + longestBackoff
	}
	if !o.fits(e.body.bytes) && (o.tooLarge == hangs || o.deadLetterOutage.answer == hangs) {
		end += 2 * patience
	}
	return end
}

// failuresOf returns the failures that would affect e.
func (o *oracle) failuresOf(e *offer) []failure {
	failures := slices.Clone(o.outages)
	if o.selects(e) {
		failures = append(failures, o.subscriber)
	}
	if e.isPartitioned {
		failures = append(failures, o.partition)
	}
	return failures
}

func overlapping(failures []failure, from, to time.Duration) int {
	return slices.IndexFunc(failures, func(f failure) bool { return f.overlaps(from, to) })
}

// healthyFrom returns the first time from which none of the failures occurs for the duration of patience.
func healthyFrom(failures []failure, at time.Duration) time.Duration {
	for i := overlapping(failures, at, at+patience); i >= 0; i = overlapping(failures, at, at+patience) {
		at = failures[i].to
	}
	return at
}

// postpone moves the deadline of a wait that began at from by the time that the ordered periods take of it.
func postpone(from, deadline time.Duration, periods []failure) time.Duration {
	for _, p := range periods {
		if p.overlaps(from, deadline) {
			deadline, from = deadline+p.to-max(p.from, from), p.to
		}
	}
	return deadline
}

// hangPeriod returns the period in which an attempt to send e can hang. It is empty if none can.
func (o *oracle) hangPeriod(e *offer) (from, to time.Duration) {
	if (e.isPoisoned && o.poison == hangs) || (!o.fits(e.body.bytes) && o.tooLarge == hangs) {
		return e.at, forGood
	}
	failures := o.failuresOf(e)
	if o.mayFail(e) {
		failures = append(failures, o.deadLetterOutage)
	}
	from = forGood
	for _, f := range failures {
		if f.answer == hangs && f.overlaps(e.at, o.waitEnd(e)) {
			from, to = min(from, max(e.at, f.from)), max(to, f.to+attemptTimeout)
		}
	}
	return from, to
}

// findHangWaits returns the periods in which the events that can hang take the highest rate of attempts, all the
// connections or a third of the buffer.
func (o *oracle) findHangWaits() (waits []failure) {
	type change struct {
		at           time.Duration
		count, bytes int64
	}
	var changes []change
	for _, e := range o.offers {
		if from, to := o.hangPeriod(e); from < to {
			bytes := int64(e.body.bytes) + event.MinOverhead
			changes = append(changes, change{from, 1, bytes}, change{to, -1, -bytes})
		}
	}
	slices.SortStableFunc(changes, func(a, b change) int { return cmp.Compare(a.at, b.at) })

	maxConnections := min(32+8*(o.bufferBytes()>>20), 512)
	var count, bytes int64
	var startedUntil time.Duration
	for i, c := range changes {
		if c.count > 0 {
			startedUntil = max(startedUntil, c.at) + hangingStartInterval
			waits = append(waits, failure{from: c.at, to: startedUntil})
		}
		if count, bytes = count+c.count, bytes+c.bytes; count >= maxConnections || bytes > o.bufferBytes()/3 {
			waits = append(waits, failure{from: c.at, to: changes[i+1].at})
		}
	}
	return waits
}

// documentedWaits returns the periods in which the manual lets a kind of event wait for others: the hangWaits, and with
// delivery.retry and no dead letter sink, those in which the sink can keep failing events of that kind.
func (o *oracle) documentedWaits(kind string) []failure {
	if o.retry == nil || o.hasDeadLetterSink {
		return o.hangWaits
	}
	waits := append(slices.Clone(o.outages), o.partition)
	if slices.Contains(o.subscribedKinds, kind) {
		waits = append(waits, o.subscriber)
	}
	waits = slices.DeleteFunc(waits, func(f failure) bool { return f.answer == "" })
	for i := range waits {
		waits[i].to += attemptTimeout
	}
	if i := slices.IndexFunc(o.offers, func(e *offer) bool {
		return e.kind == kind && ((e.isPoisoned && o.poison != "400") || (!o.fits(e.body.bytes) && o.tooLarge[0] != '4'))
	}); i >= 0 {
		waits = append(waits, failure{from: o.offers[i].at, to: forGood})
	}
	waits = append(waits, o.hangWaits...)
	slices.SortStableFunc(waits, func(a, b failure) int { return cmp.Compare(a.from, b.from) })
	return waits
}

// drainEnd returns the time until which a shutdown must wait for e.
func (o *oracle) drainEnd(e *offer) time.Duration {
	switch {
	case !o.reachesSink:
		return o.shutdownAt + minDrain
	case o.failsAmongOthers():
		return min(max(e.at+maxFailingInDrain, o.shutdownAt+minDrain), o.shutdownAt+maxDrain)
	default:
		return o.shutdownAt + maxDrain
	}
}

// meetsSilentLimit reports whether e is too large for a sink whose answer does not say so.
func (o *oracle) meetsSilentLimit(e *offer) bool {
	switch {
	case o.fits(e.body.bytes), o.tooLarge[0] == '4':
		return false
	case o.tooLarge == "500", o.tooLarge == hangs, e.body.class() != "large":
		return true
	case o.forbidden == cloudevent.KindReport, o.keepsFailing(cloudevent.KindReport), o.keepsFailing(e.kind):
		return true
	default:
		return !o.isKServe && e.body.chat != nil && !o.fits(e.body.chat.shortenedBytes)
	}
}

// keepsFailing reports whether some events of a kind fail until the shutdown, whatever their size.
func (o *oracle) keepsFailing(kind string) bool {
	isPoisoned := o.poison != "400" && slices.ContainsFunc(o.calls, func(c call) bool { return c.poisoned == kind })
	return isPoisoned || (slices.Contains(o.subscribedKinds, kind) && o.subscriber.to > o.shutdownAt)
}

// mayHoldShutdown reports whether a sidecar may still be waiting for e although the sink is healthy.
func (o *oracle) mayHoldShutdown(e *offer) bool {
	isTooLarge := !o.fits(e.body.bytes)
	isNeverTaken := e.isPoisoned || isTooLarge || e.kind == o.forbidden
	metFailure := overlapping(o.failuresOf(e), e.at, o.waitEnd(e)) >= 0
	switch {
	case o.hasDeadLetterSink && !o.takesDeadLetter(e) && (isNeverTaken || metFailure):
		return true
	case e.isPoisoned && o.poison != "400":
		return true
	case isTooLarge && o.tooLarge[0] != '4':
		return o.fullestForm(e) < 0 || o.meetsSilentLimit(e)
	default:
		return metFailure && o.hasOwnBackoff(e) && healthyFrom(o.failuresOf(e), e.at)+longestBackoff > o.shutdownAt
	}
}

// failsAmongItsType reports whether the sink has failed e while it may have accepted other events of that type.
func (o *oracle) failsAmongItsType(e *offer) bool {
	isSelected := o.selectsCalls && o.selects(e) && o.subscriber.overlaps(e.at, o.waitEnd(e))
	return isSelected || (e.isPartitioned && o.partition.overlaps(e.at, o.waitEnd(e)))
}

// hasOwnBackoff reports whether e has a limited number of retries, and so waits for the time of each.
func (o *oracle) hasOwnBackoff(e *offer) bool {
	return o.retry != nil || (o.hasDeadLetterSink && o.failsAmongItsType(e))
}

func (o *oracle) takesDeadLetter(e *offer) bool {
	return o.hasDeadLetterSink && !o.deadLetterOutage.overlaps(e.at, forGood) &&
		(!o.limitsDeadLetters || o.fits(e.body.bytes))
}

// looksTooLarge reports whether e is large, and gets 503 while the sink accepts other events.
func (o *oracle) looksTooLarge(e *offer) bool {
	answers503 := func(f failure) bool { return f.answer == "503" && f.overlaps(e.at, o.waitEnd(e)) }
	return e.body.class() == "large" && slices.ContainsFunc(o.failuresOf(e)[len(o.outages):], answers503)
}

// followsRefusedSize reports whether e is large, and waits within a minute of a 503 for an event that is no larger and
// looks too large. It may then be shortened at once.
func (o *oracle) followsRefusedSize(e *offer) bool {
	answers503 := func(f failure) bool { return f.answer == "503" && f.overlaps(e.at-time.Minute, o.waitEnd(e)) }
	return e.body.class() == "large" && slices.ContainsFunc(o.offers, func(other *offer) bool {
		if other.body.class() != "large" || other.body.bytes > e.body.bytes || other.at > o.waitEnd(e) {
			return false
		}
		return other.isPoisoned || (o.looksTooLarge(other) && slices.ContainsFunc(o.failuresOf(other), answers503))
	})
}

// mayCallTooLarge reports whether e may arrive with "omitted: size".
func (o *oracle) mayCallTooLarge(e *offer) bool {
	return o.tooLarge != "" || o.looksTooLarge(e) || o.followsRefusedSize(e)
}

// expectation says when and in which form an event must arrive.
type expectation struct {
	// isTroubled is true if the event meets a failure or a size limit.
	isTroubled bool
	// The sink would take the event from healthyAt. If it arrives at all, it must arrive by deadline.
	healthyAt, deadline time.Duration
	// isDue is true if the sidecar must still be running when the event can be delivered.
	isDue bool
	// mayBeEvicted is true if the event keeps failing in a buffer that may be full.
	mayBeEvicted bool
	// mayBeReduced is true if the event may arrive in a smaller form than the sink would take, or as a dead letter.
	mayBeReduced bool
}

func (o *oracle) expect(e *offer) expectation {
	failures, isTooLarge := o.failuresOf(e), !o.fits(e.body.bytes)
	metFailure := overlapping(failures, e.at, o.waitEnd(e)) >= 0
	mayStopRetrying := o.looksTooLarge(e) || (metFailure && o.hasOwnBackoff(e))
	if mayStopRetrying && !o.takesDeadLetter(e) {
		return expectation{isTroubled: metFailure || isTooLarge, deadline: forGood, mayBeReduced: true}
	}

	if metFailure && o.selectsCalls && slices.Contains(o.subscribedKinds, e.kind) {
		failures = append(failures, o.subscriber) // Having failed, it looks like the events that the Trigger selects.
	}
	if metFailure && !e.isPartitioned {
		failures = append(failures, o.partition) // It looks like those of the partition too.
	}
	mayBeFull := o.fullAt <= o.waitEnd(e)
	x := expectation{
		isTroubled: metFailure || isTooLarge,
		healthyAt:  healthyFrom(failures, e.at),
		// Events that a subscriber fails may be evicted from a full buffer, so that the others get through.
		mayBeEvicted: mayBeFull && overlapping(failures[len(o.outages):], e.at, o.waitEnd(e)) >= 0,
		mayBeReduced: mayBeFull || mayStopRetrying || o.followsRefusedSize(e),
	}
	x.deadline = x.healthyAt + patience + o.sizeDelay(e)
	if mayStopRetrying {
		x.deadline += longestBackoff
	}
	if metFailure && o.tooLarge == hangs && slices.ContainsFunc(o.offers, o.meetsSilentLimit) {
		x.deadline += 2 * patience // Each attempt with a body that is too large takes the timeout.
	}
	mayFailOver := mayBeFull || x.deadline > o.shutdownAt+drainBeforeDeadLetters
	if metFailure && mayFailOver && o.deadLetterOutage.answer == hangs {
		x.deadline += attemptTimeout // Only an attempt shows that the dead letter sink cannot take the event.
	}

	isHealthyInDrain := overlapping(failures, max(o.shutdownAt-patience, e.at), o.shutdownAt+maxDrain) < 0
	postponed := postpone(x.healthyAt, x.deadline, o.documentedWaits(e.kind))
	x.isDue = postponed <= o.drainEnd(e) || (isHealthyInDrain && postponed == x.deadline)
	x.deadline = postponed
	return x
}

// sizeDelay returns how long it may take to find the form of e that the sink takes.
func (o *oracle) sizeDelay(e *offer) (delay time.Duration) {
	if o.fits(e.body.bytes) {
		return 0
	}
	if o.tooLarge[0] != '4' {
		delay += patience // Only the acceptance of another event, such as the next report, shows it to be too large.
	}
	// The body is omitted only after the dead letter sink has failed. That takes two minutes unless the event is known to
	// be too large, which it is not after a 400, or if it has run out of retries first.
	mayHideSize := o.tooLarge == "400" || (o.retry != nil && o.tooLarge != "413")
	isSlowToFail := o.deadLetterOutage.answer == hangs || (mayHideSize && !o.takesDeadLetter(e))
	if o.hasDeadLetterSink && isSlowToFail {
		delay += 2 * patience
	}
	return delay
}

// reachDeadline returns when e must have reached the healthy subscriber while another one is down, or forGood.
func (o *oracle) reachDeadline(e *offer) time.Duration {
	deadline := postpone(e.at, e.at+patience, o.documentedWaits(e.kind))
	meetsOutage := overlapping(o.outages, e.at, deadline) >= 0 || (e.isPartitioned && o.partition.overlaps(e.at, deadline))
	savesRetries := o.retry != nil && !o.hasDeadLetterSink
	// While it waits for its first attempt, it may be dropped from a full buffer, or at the shutdown.
	mayWaitInFullBuffer := !o.isSteady && o.fullAt <= deadline
	mayBeDropped := mayWaitInFullBuffer || (deadline > e.at+patience+time.Second && deadline > o.shutdownAt)
	if meetsOutage || savesRetries || mayBeDropped {
		return forGood
	}
	return deadline
}

// attemptsPerEvent returns how often a failure may fail each event, beyond the allowance of the sink. If the sink may
// have reached a subscriber, that is twice. An event that has its own backoff gets an attempt for each step of that, and
// one in structured mode.
func (o *oracle) attemptsPerEvent(f failure, isSubscriber bool) int {
	hasSmallerForms := o.tooLarge != "" || o.payloadNoneAt != forGood || o.fullAt != forGood || o.hasDeadLetterSink ||
		o.poison != "" || f.answer == "503" || f.to > o.shutdownAt
	selectsSome := o.selectsCalls || (o.selectsWhole && hasSmallerForms)
	switch {
	case isSubscriber && (selectsSome || o.retry != nil):
		return 14
	case f.answer == noConnection, f.answer == asksForPause:
		return 0
	case o.retry != nil && o.subscriber.overlaps(f.from, f.from):
		return 14 // The subscriber's events cannot tell the outage from its failure, and keep their backoff.
	default:
		return 2
	}
}
