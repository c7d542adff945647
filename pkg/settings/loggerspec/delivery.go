/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec

import (
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/rickb777/date/period"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// Bounds of the delivery fields.
const (
	maxRetries          = 1000
	maxDeliveryDuration = 10 * time.Minute
	minDeliveryTimeout  = 100 * time.Millisecond
)

// resolveDelivery translates the delivery fields. It is stricter than Knative Eventing: it also rejects values that
// the agent does not support.
func (r *resolver) resolveDelivery() {
	spec := r.spec.Delivery
	if spec == nil {
		return
	}
	delivery := &r.settings.Delivery

	if spec.Format != nil {
		r.reject(Ignored, "delivery.format is not supported, because the sidecar selects the encoding",
			"remove the field", "delivery.format")
	}

	if spec.Retry != nil {
		if *spec.Retry < 0 || *spec.Retry > maxRetries {
			remedy := fmt.Sprintf("must be between 0 and %d", maxRetries)
			r.rejectInvalid("delivery.retry", "invalid retry count", remedy)
		}
		delivery.Retry = new(int(*spec.Retry))
	}

	if spec.MaxInFlight != nil {
		delivery.MaxInFlight = int(*spec.MaxInFlight)
		if delivery.MaxInFlight < 1 || delivery.MaxInFlight > agentconfig.MaxInFlightLimit {
			remedy := fmt.Sprintf("use a value between 1 and %d, or remove the field to let the sidecar choose",
				agentconfig.MaxInFlightLimit)
			r.rejectInvalid("delivery.maxInFlight", "invalid number of attempts in flight", remedy)
		}
	}

	if spec.BackoffPolicy != nil {
		policy := agentconfig.BackoffPolicy(*spec.BackoffPolicy)
		if policy != agentconfig.BackoffLinear && policy != agentconfig.BackoffExponential {
			r.rejectInvalid("delivery.backoffPolicy", "invalid backoff policy", "must be linear or exponential")
		}
		delivery.BackoffPolicy = policy
	}

	delivery.BackoffDelay = r.resolveDuration("delivery.backoffDelay", spec.BackoffDelay, 0)
	delivery.RetryAfterMax = r.resolveDuration("delivery.retryAfterMax", spec.RetryAfterMax, 0)
	if timeout := r.resolveDuration("delivery.timeout", spec.Timeout, minDeliveryTimeout); timeout != nil {
		delivery.Timeout = *timeout
	}
}

// resolveDuration parses and range-checks an optional duration field. It returns nil if the field is unset.
func (r *resolver) resolveDuration(field string, value *string, minDuration time.Duration) *time.Duration {
	if value == nil {
		return nil
	}

	duration, err := parseISODuration(*value)
	if err == nil && (duration < minDuration || duration > maxDeliveryDuration) {
		err = fmt.Errorf("duration must be between %s and %s", minDuration, maxDeliveryDuration)
	}
	if err != nil {
		r.rejectInvalid(field, err.Error(), "use a value such as PT0.5S, PT30S or PT2M")
	}
	return &duration
}

var twoDecimalPlaces = regexp.MustCompile(`[.,][0-9]{2}`)

// parseISODuration parses an ISO 8601 duration made of weeks, days, hours, minutes and seconds, with the same parser
// as Knative.
func parseISODuration(value string) (time.Duration, error) {
	if twoDecimalPlaces.MatchString(value) {
		return 0, errors.New("duration must have at most one decimal place, which is all that Knative parses")
	}

	errSyntax := errors.New("invalid ISO 8601 duration")
	if value == "+" || value == "-" {
		// period.Parse panics on a bare sign.
		return 0, errSyntax
	}
	isoPeriod, err := period.Parse(value)
	if err != nil {
		return 0, errSyntax
	}

	duration, isPrecise := isoPeriod.Duration()
	if !isPrecise {
		return 0, errors.New("duration must not use months or years, which have no fixed length")
	}
	return duration, nil
}
