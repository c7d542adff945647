/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
)

const (
	// Once an event loop is detected, a request is not logged if it was caused by a chain of more than maxHops events.
	maxHops = 2
	// maxChainTokens limits the sidecars listed in an event's agentchain attribute. Longer loops are not detected.
	maxChainTokens = 16
	// tokenLength is the length of the random token that identifies a sidecar: 10 base32 characters, or 50 bits.
	tokenLength = 10
	// loopDuration is how long a loop is assumed to go on after a sidecar has last received its own token.
	loopDuration = 10 * time.Minute
)

var chainPattern = regexp.MustCompile(`^[A-Z2-7]{10}(,[A-Z2-7]{10})*$`)

// loopDetector breaks event loops. A Trigger can route a model's events back to the same model, or route the events of
// two models to each other.
//
// A client can forge the hop count, so that alone proves nothing. The proof of a loop is a request with this sidecar's
// random token, which only the receivers of its events know. For loopDuration afterwards, no request with more than
// maxHops hops is logged. Skipping only the requests with the token would let a loop grow exponentially with the number
// of replicas.
//
// It is safe for concurrent use.
type loopDetector struct {
	token string
	// detectedAt is when a request last carried this sidecar's own token, which proves a loop. It is nil before that.
	detectedAt atomic.Pointer[time.Time]
}

// observe checks a request that is itself a CloudEvent for a loop. It returns the request's list of sidecar tokens with
// this sidecar's appended, and whether to skip logging the request. hops is the result of countHops.
func (d *loopDetector) observe(header http.Header, hops int, now time.Time) (chain string, isLoop bool) {
	tokens := parseChain(header.Get(event.ChainHeader))
	if i := slices.Index(tokens, d.token); i >= 0 {
		d.detectedAt.Store(&now)
		tokens = slices.Delete(tokens, i, i+1)
	}
	tokens = append(tokens, d.token)
	tokens = tokens[max(len(tokens)-maxChainTokens, 0):]

	detectedAt := d.detectedAt.Load()
	hasLoop := detectedAt != nil && now.Sub(*detectedAt) < loopDuration
	return strings.Join(tokens, ","), hasLoop && hops > maxHops
}

// parseChain returns the tokens of a chain, or nil if it is invalid.
func parseChain(chain string) []string {
	if len(chain) >= maxChainTokens*(tokenLength+len(",")) || !chainPattern.MatchString(chain) {
		return nil
	}
	return strings.Split(chain, ",")
}

// countHops returns the length of the chain of events that caused a request, up to maxHops+1. It is 0 if the request is
// not a CloudEvent.
func countHops(header http.Header) int {
	isBinaryEvent := header.Get("Ce-Id") != ""
	isStructuredEvent := strings.HasPrefix(header.Get("Content-Type"), "application/cloudevents")
	if !isBinaryEvent && !isStructuredEvent {
		return 0
	}
	previousHops, _ := strconv.Atoi(header.Get(event.HopsHeader)) // A missing or invalid header counts as 0.
	return min(max(previousHops, 0), maxHops) + 1
}
