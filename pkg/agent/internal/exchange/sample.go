/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"crypto/sha256"
	"encoding/binary"
	"math/rand/v2"
	"net/http"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// sample applies the setting sampling to an exchange.
func (c *configSnapshot) sample(info *event.Exchange, request *http.Request) {
	info.Sampled, info.SampledRate = sample(c.Sampling.Percent, c.builder.SamplingKey(request))
	info.SamplesBodies = c.Sampling.Of == agentconfig.SampleBodies
	if info.SamplesBodies {
		info.SampledRate = 0
		// With payload: None, no request has to be held for its body.
		info.Sampled = info.Sampled || c.Payload != agentconfig.PayloadAll
	}
	info.IsCandidate = c.isCandidate(info)
}

// isCandidate reports whether a condition of sampling.always could give an exchange more than sampling does.
func (c *configSnapshot) isCandidate(info *event.Exchange) bool {
	hasNothingToGain := info.Sampled || (info.SamplesBodies && c.Payload != agentconfig.PayloadAll)
	return c.hasConditions && !hasNothingToGain
}

// needsOnlyFailure reports whether the exchange has no event unless it fails. Sampling does not apply to failures.
func (x *exchange) needsOnlyFailure() bool {
	return !x.info.IsSelected() && !x.info.IsCandidate && !x.config.UsageEvents
}

// sample decides whether to log an exchange: by its key, or at random if the key is empty. rate is the number of
// exchanges that a sampled one represents, so the sum of the rates is an unbiased estimate of the total. A percent of 0
// disables sampling and returns rate 0.
//
// The rate must be an integer, so 100/percent is rounded up or down such that its mean is exact. At 30 percent, two
// thirds of the rates are 3, and one third are 4.
func sample(percent float64, key string) (sampled bool, rate int) {
	if percent == 0 {
		return true, 0
	}
	position, rounding := drawFractions(key)
	return position < percent/100, int(100/percent + rounding)
}

// drawFractions hashes key to two independent numbers that are uniform in [0, 1). They are random if key is empty.
// Sidecars of different versions must agree on the numbers for a key, so docs/reference/filtering.md has the hash.
func drawFractions(key string) (first, second float64) {
	if key == "" {
		return rand.Float64(), rand.Float64()
	}
	hash := sha256.Sum256([]byte(key))
	first = float64(binary.BigEndian.Uint32(hash[0:4])) / (1 << 32)
	second = float64(binary.BigEndian.Uint32(hash[4:8])) / (1 << 32)
	return first, second
}
