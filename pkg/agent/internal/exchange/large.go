/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"github.com/sidenote-dev/sidenote/pkg/agent/internal/memory"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// largeBodyLimits decides how far a body may exceed maxPayloadBytes. It has no state of its own.
type largeBodyLimits struct {
	sender  Sender
	limiter *memory.Limiter
}

// largestBody returns the size of the largest body that config and the memory limit allow.
func (l *largeBodyLimits) largestBody(config *configSnapshot) int64 {
	return max(min(config.LargestBody(), l.limiter.Limit()/memory.LargeBodyDivisor), config.MaxPayloadBytes)
}

// availableBytes returns how many more bytes a large body may take now. It may be negative.
func (l *largeBodyLimits) availableBytes() int64 {
	if l.sender.Backlog() > memory.LargeBodyBacklog {
		return 0
	}
	return min(l.limiter.Share(memory.LargeBodyUsage)-l.limiter.Committed(), l.limiter.Limit()/memory.LargeBodyDivisor)
}

// outgrowsLimit reports whether the body exceeds a maxBytes that can still be raised, with the next chunk or by its
// declared length.
func (b *bodyBuffer) outgrowsLimit(chunk []byte) bool {
	isRaisable := !b.isLimitFinal && b.maxBytes >= agentconfig.FallbackPayloadBytes
	return isRaisable && max(b.contentLength, b.Size+int64(len(chunk))) > b.maxBytes
}

// raiseLimit raises maxBytes for a large body. Once that fails, the body is shortened or omitted as under any limit.
func (b *bodyBuffer) raiseLimit(chunk []byte) {
	if !b.outgrowsLimit(chunk) {
		return
	}
	size := max(b.contentLength, b.Size+int64(len(chunk)))
	limits := b.exchange.recorder.largeBodies
	largest, previous := limits.largestBody(b.exchange.config), b.maxBytes
	b.isLimitFinal = true
	if size > largest {
		return
	}
	if size-int64(cap(b.Data)) > limits.availableBytes() {
		b.LacksRoom = true
		return
	}

	// A body of a known length gets its buffer at once, so that it cannot run out of memory halfway.
	b.maxBytes = min(max(size, 2*previous), largest)
	if size == b.contentLength && !b.tryGrow(size) {
		b.maxBytes, b.LacksRoom = previous, true
		return
	}
	b.isLimitFinal = false
}

// raiseResponseLimitLocked is raiseLimit for the response, unless its capture serves only a failure that is unlikely:
// the exchange is neither sampled nor a candidate, or the event will have the merged form of a stream.
func (x *exchange) raiseResponseLimitLocked(chunk []byte) {
	body, stream := &x.responseBody, x.responseDecoder.stream
	if !body.outgrowsLimit(chunk) {
		return
	}
	isMerged := x.config.Streams != agentconfig.StreamFrames && stream != nil && stream.IsMerging()
	isUnsampledSuccess := !x.info.MayKeepBodies() && x.response.Status/100 == 2
	if isUnsampledSuccess || (isMerged && stream.Metadata().IsStream) {
		body.isLimitFinal = true
	}
	body.raiseLimit(chunk)
}

// limitMergedResponseLocked shortens a large merged response when there is no more memory for it.
func (x *exchange) limitMergedResponseLocked() {
	stream := x.responseDecoder.stream
	if x.config.AllowsLargeBodies && stream.MemoryBytes() > x.config.MaxPayloadBytes {
		limit := x.recorder.largeBodies.largestBody(x.config)
		if x.recorder.largeBodies.availableBytes() <= 0 {
			limit = x.config.MaxPayloadBytes
		}
		stream.LowerMergedLimit(limit)
	}
}
