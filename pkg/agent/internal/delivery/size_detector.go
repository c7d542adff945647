/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package delivery

import (
	"net/http"
	"time"
)

const (
	// minLargeBytes is the size of the data from which a 5xx status may mean that an event is too large.
	minLargeBytes = 16 << 10

	// acceptedSizeTTL is how long a delivered event proves that the destination accepts its size.
	acceptedSizeTTL = 20 * time.Second
	// rejectedSizeTTL is how long an oversized event shortens the trials of events that are at least as large.
	rejectedSizeTTL = 10 * time.Minute

	// A trial ends after minTrialFailures failures whose p-value is at most maxTrialPValue. The second pair of limits
	// applies to a size that is already known to be too large.
	minTrialFailures     = 6
	maxTrialPValue       = 1e-7
	minKnownSizeFailures = 2
	maxKnownSizePValue   = 0.4

	// trialBackoff is the mean delay between the attempts of a trial. It is short because the event holds memory.
	trialBackoff = 200 * time.Millisecond
	// probeDelay is how long a trial waits for the result of another event before a probe is requested.
	probeDelay = 200 * time.Millisecond
	// controlTimeout is how long it waits before failures of large events count as failures of the destination.
	controlTimeout = 5 * time.Second
)

// sizeVerdict is what a failed attempt says about the size of its event.
type sizeVerdict int

const (
	// sizeUnrelated means that the failure counts against the destination and toward the event's retries.
	sizeUnrelated sizeVerdict = iota
	// sizeSuspected means that the event is on trial. The failure counts toward neither.
	sizeSuspected
	// sizeExceeded means that the event is too large for the destination.
	sizeExceeded
)

// sizeDetector tells an event that is too large from a destination that is failing. Knative's Kafka Broker responds
// with 503 in both cases.
//
// A large event that fails with a 5xx status is put on trial, unless an event of at least its size was delivered
// recently. It is retried at short intervals, and the other events serve as controls. It is too large once Fisher's
// exact test rules out that it fails only as often as they do. A failure is evidence only if a control was delivered
// since the previous one, so an outage proves nothing.
type sizeDetector struct {
	// deliveredControls and failedControls count the results of all attempts that were not part of a trial.
	deliveredControls uint64
	failedControls    uint64
	lastControlFailed bool

	// needsControl is true if a large event has failed since the last result of a control, first at needsControlSince.
	needsControl      bool
	needsControlSince time.Time
	// areProbesUseless is true if the destination does not treat probes like other events. The next delivery of another
	// event resets it.
	areProbesUseless bool

	// accepted is the largest size that was delivered recently, and rejected the smallest that failed its trial.
	accepted observedSize
	rejected observedSize
}

// observedSize is the size of an event's data in bytes, with the time until which the observation is valid.
type observedSize struct {
	bytes     int
	expiresAt time.Time
}

func (s observedSize) isValid(now time.Time) bool {
	return now.Before(s.expiresAt)
}

// sizeTrial is the evidence against one event. Its zero value means that there is none.
type sizeTrial struct {
	// failures counts the first failure, and each one that followed a delivered control.
	failures int
	// The following are the sizeDetector's counters at the first and at the last failure.
	deliveredAtStart       uint64
	failedAtStart          uint64
	deliveredAtLastFailure uint64
}

// forgetSizes discards what is known about the destination's limit, for a new destination.
func (d *sizeDetector) forgetSizes() {
	d.accepted = observedSize{}
	d.rejected = observedSize{}
	d.needsControl = false
	d.areProbesUseless = false
}

// recordResult records the result of an attempt to send size bytes of data, and updates the event's trial.
func (d *sizeDetector) recordResult(now time.Time, size int, trial *sizeTrial, result sendResult) sizeVerdict {
	switch {
	case result.outcome() == outcomeDelivered:
		d.recordDelivery(now, size)
		return sizeUnrelated
	case result.status == http.StatusRequestEntityTooLarge && size > 0:
		return sizeExceeded
	case result.outcome() == outcomePermanentFailure:
		return sizeUnrelated
	}

	isServerError := result.status >= http.StatusInternalServerError && result.retryAfter == 0
	isAcceptedSize := d.accepted.isValid(now) && size <= d.accepted.bytes
	if size >= minLargeBytes && isServerError && !isAcceptedSize {
		return d.recordTrialFailure(now, size, trial)
	}

	*trial = sizeTrial{}
	d.failedControls++
	d.lastControlFailed = true
	d.needsControl = false
	return sizeUnrelated
}

func (d *sizeDetector) recordDelivery(now time.Time, size int) {
	d.deliveredControls++
	d.lastControlFailed = false
	d.needsControl = false

	if size >= d.accepted.bytes || !d.accepted.isValid(now) {
		d.accepted = observedSize{bytes: size, expiresAt: now.Add(acceptedSizeTTL)}
	}
	if size >= d.rejected.bytes {
		// The limit has been raised.
		d.rejected = observedSize{}
	}
}

func (d *sizeDetector) recordTrialFailure(now time.Time, size int, trial *sizeTrial) sizeVerdict {
	isNewEvidence := trial.failures > 0 && d.deliveredControls > trial.deliveredAtLastFailure && !d.lastControlFailed
	switch {
	case trial.failures == 0:
		*trial = sizeTrial{failures: 1, deliveredAtStart: d.deliveredControls, failedAtStart: d.failedControls}
	case isNewEvidence:
		trial.failures++
	}
	trial.deliveredAtLastFailure = d.deliveredControls

	isKnownSize := d.rejected.isValid(now) && size >= d.rejected.bytes
	if isNewEvidence && d.isConclusive(trial, isKnownSize) {
		if isKnownSize {
			size = d.rejected.bytes
		}
		d.rejected = observedSize{bytes: size, expiresAt: now.Add(rejectedSizeTTL)}
		return sizeExceeded
	}

	if !d.needsControl {
		d.needsControl = true
		d.needsControlSince = now
	}
	if d.hasWaitedForControl(now, controlTimeout) {
		return sizeUnrelated
	}
	return sizeSuspected
}

func (d *sizeDetector) isConclusive(trial *sizeTrial, isKnownSize bool) bool {
	// pValue is the probability that all attempts of the trial are among the failures, if size does not matter.
	failed := float64(d.failedControls - trial.failedAtStart)
	controls := failed + float64(d.deliveredControls-trial.deliveredAtStart)
	pValue := 1.0
	for i := 1; i <= trial.failures; i++ {
		pValue *= (failed + float64(i)) / (controls + float64(i))
	}

	if isKnownSize {
		return trial.failures >= minKnownSizeFailures && pValue <= maxKnownSizePValue
	}
	return trial.failures >= minTrialFailures && pValue <= maxTrialPValue
}

// retractVerdicts records that an event that was found too large has also failed without its data.
func (d *sizeDetector) retractVerdicts() {
	d.rejected = observedSize{}
	d.areProbesUseless = true
}

// needsProbe reports whether a trial is waiting for a control that a probe can supply.
func (d *sizeDetector) needsProbe(now time.Time) bool {
	return !d.areProbesUseless && d.hasWaitedForControl(now, probeDelay)
}

// hasWaitedForControl reports whether only large events have had results for at least the given time.
func (d *sizeDetector) hasWaitedForControl(now time.Time, duration time.Duration) bool {
	return d.needsControl && now.Sub(d.needsControlSince) >= duration
}
