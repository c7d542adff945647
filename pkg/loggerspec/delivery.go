/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerspec

import (
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/rickb777/date/period"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
)

const (
	// MaxURLBytes bounds the URL of a sink, which goes into an argument of the agent and into annotations.
	MaxURLBytes = 4 << 10

	maxRetry        = 1000
	maxDeliveryTime = 10 * time.Minute
	minTimeout      = 100 * time.Millisecond
)

// checkSinks refuses sinks that no request can be sent to. Only a cluster knows the addresses of objects.
func (r *resolution) checkSinks() {
	if r.URL != nil && r.Sink != nil {
		r.refuse(SinkUnusable, "sink and url both name the sink", "remove one of them", "sink", "url")
	}
	if r.URL != nil {
		r.checkURL("url", *r.URL, false)
	}
	r.checkDestination("sink", r.Sink)
	if r.Delivery != nil {
		r.checkDestination("delivery.deadLetterSink", r.Delivery.DeadLetterSink)
	}
}

func (r *resolution) checkDestination(field string, to *Destination) {
	switch {
	case to == nil:
	case to.URI != "":
		r.checkURL(field+".uri", to.URI, to.Ref != nil)
	case to.Ref == nil:
		r.refuse(SinkUnusable, "the sink is missing", "write a ref or a uri", field+".ref", field+".uri")
	}
}

// checkURL refuses a URL of a sink. Beside a ref it is relative to the address of the object.
func (r *resolution) checkURL(field, text string, isRelative bool) {
	address, err := url.Parse(text)
	message, remedy := "", "remove it"
	switch unusable := ValidateURL(text); {
	case unusable != nil:
		message, remedy = unusable.Error(), ""
	case err == nil && address.Fragment != "":
		message = "a fragment is never sent"
	case err == nil && address.User != nil:
		message, remedy = "credentials in a URL would be visible in every pod's arguments", "remove them"
	case err != nil, !isRelative && (address.Scheme != "http" && address.Scheme != "https" || address.Host == ""):
		message, remedy = "it isn't an absolute http or https URL", "write one such as http://name.namespace.svc.cluster.local/path"
	default:
		return
	}
	r.refuse(SinkUnusable, message, remedy, field)
}

// ValidateURL says why a URL can't be passed on: it is too long, or has characters for which Knative's JSON of it is none.
func ValidateURL(text string) error {
	if len(text) > MaxURLBytes {
		return fmt.Errorf("it has %d bytes: write at most %d", len(text), MaxURLBytes)
	}
	if strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return errors.New("it has characters that a URL can't have: percent-encode them, as %20")
	}
	return nil
}

// setDelivery is stricter than Eventing: it refuses what the agent can't hold.
func (r *resolution) setDelivery() {
	wanted, delivery := r.Delivery, &r.settings.Delivery
	if wanted == nil {
		return
	}
	if wanted.Format != nil {
		r.refuse(Ignored, "the agent selects the encoding", "remove it", "delivery.format")
	}
	if wanted.Retry != nil {
		if *wanted.Retry < 0 || *wanted.Retry > maxRetry {
			r.invalid("delivery.retry", "the number is out of bounds", fmt.Sprintf("write one from 0 to %d", maxRetry))
		}
		delivery.Retry = new(int(*wanted.Retry))
	}
	if wanted.BackoffPolicy != nil {
		delivery.BackoffPolicy = agentconfig.BackoffPolicy(*wanted.BackoffPolicy)
		if delivery.BackoffPolicy != agentconfig.BackoffLinear && delivery.BackoffPolicy != agentconfig.BackoffExponential {
			r.invalid("delivery.backoffPolicy", "there is no such policy", "write linear or exponential")
		}
	}
	delivery.BackoffDelay = r.duration("delivery.backoffDelay", wanted.BackoffDelay, 0)
	delivery.RetryAfterMax = r.duration("delivery.retryAfterMax", wanted.RetryAfterMax, 0)
	if timeout := r.duration("delivery.timeout", wanted.Timeout, minTimeout); timeout != nil {
		delivery.Timeout = *timeout
	}
}

// duration returns a duration of the delivery, or nil without one.
func (r *resolution) duration(field string, text *string, least time.Duration) *time.Duration {
	if text == nil {
		return nil
	}
	duration, err := parseDuration(*text)
	if err == nil && (duration < least || duration > maxDeliveryTime) {
		err = fmt.Errorf("it is not from %s to %s", least, maxDeliveryTime)
	}
	if err != nil {
		r.invalid(field, err.Error(), "write for example PT0.5S, PT30S or PT2M")
	}
	return &duration
}

var moreThanTenths = regexp.MustCompile(`[.,][0-9]{2}`)

// parseDuration reads a duration of ISO 8601 in weeks, days, hours, minutes and seconds, as Knative does.
func parseDuration(text string) (time.Duration, error) {
	if moreThanTenths.MatchString(text) {
		return 0, errors.New("it has more than the one decimal that Knative reads")
	}
	if text == "+" || text == "-" {
		// The parser panics at a sign alone.
		text = ""
	}
	parsed, err := period.Parse(text)
	if err != nil {
		return 0, errors.New("it is not an ISO 8601 duration")
	}
	duration, isPrecise := parsed.Duration()
	if !isPrecise {
		return 0, errors.New("a month or a year has no fixed length")
	}
	return duration, nil
}
