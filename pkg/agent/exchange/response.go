/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package exchange

import (
	"bytes"

	"github.com/sidenote-dev/sidenote/pkg/agent/event"
	"github.com/sidenote-dev/sidenote/pkg/agent/memory"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

const (
	// longStreamBytes is the size from which a stream is decoded as it arrives. A shorter one is decoded when its
	// event is built. Waiting until the frames no longer fit would pause the stream while they are all decoded.
	longStreamBytes = 16 << 10
	// minChunkBytes is the smallest buffer for a chunk. Smaller buffers are not pooled.
	minChunkBytes = 1 << 10
)

// responseDecoder decodes a long response as it arrives, so that its metadata and its merged form do not depend on
// keeping its frames. A chunk is decoded after it has been forwarded, before the next one is read.
type responseDecoder struct {
	// stream is nil until decoding starts, and after it has stopped.
	stream     *payload.Stream
	hasStarted bool
	// pending is a copy of the last chunk, until that has been decoded.
	pending []byte
	// reservation accounts for stream and pending.
	reservation *memory.Reservation
}

func (d *responseDecoder) memoryBytes() int64 {
	return d.stream.MemoryBytes() + int64(cap(d.pending))
}

// stop releases the decoder's memory. Decoding cannot start again, because a part of the body would be missing.
func (d *responseDecoder) stop() {
	d.reservation.Release()
	*d = responseDecoder{hasStarted: true}
}

// recordResponseChunkLocked captures a chunk of the response, and queues it for decoding if necessary.
func (x *exchange) recordResponseChunkLocked(chunk []byte) {
	body, decoder := &x.responseBody, &x.responseDecoder
	if !decoder.hasStarted && x.needsResponseDecoderLocked(chunk) {
		decoder.hasStarted = true
		decoder.reservation = x.recorder.limiter.Reserve(0)
		decoder.stream = x.config.builder.NewStream(x.info, body.ContentType)
		decoder.stream.Write(body.Data)
	}
	body.write(chunk)
	if decoder.stream == nil {
		return
	}
	x.mayHaveFrames.Store(len(body.Data) > 0 && decoder.stream.IsMerging())

	x.decodePendingLocked()
	if decoder.stream == nil {
		return
	}
	capacity := memory.BufferCapacity(max(int64(len(chunk)), minChunkBytes))
	// Decoding later needs a copy of the chunk. When memory is low, the answers need that space.
	mayDecodeLater := !x.recorder.limiter.IsUnderPressure()
	if mayDecodeLater && decoder.reservation.ResizeWithHeadroom(decoder.memoryBytes()+capacity) {
		decoder.pending = append(memory.GetBuffer(capacity), chunk...)
		return
	}
	decoder.stream.Write(chunk)
	x.reserveForDecoderLocked()
}

// needsResponseDecoderLocked reports whether decoding must start before chunk is captured.
func (x *exchange) needsResponseDecoderLocked(chunk []byte) bool {
	body := &x.responseBody
	if body.maxBytes == 0 || body.IsCompressed() {
		return false
	}
	start := body.Data
	if len(start) == 0 {
		start = chunk
	}
	hasEvents := body.IsEventStream() || bytes.HasPrefix(start, []byte("data:"))
	if !x.info.DecodesBodies() && !hasEvents {
		return false
	}
	if body.contentLength > body.maxBytes || !body.makeRoom(len(chunk)) {
		return true
	}

	isJSONDocument := body.IsJSON() && bytes.HasPrefix(start, []byte("{"))
	mayOutgrowLimit := body.contentLength < 0 && !isJSONDocument
	return mayOutgrowLimit && len(body.Data)+len(chunk) > longStreamBytes
}

// decodePendingLocked decodes the last chunk, if that has not happened yet.
func (x *exchange) decodePendingLocked() {
	decoder := &x.responseDecoder
	if decoder.pending == nil {
		return
	}
	decoder.stream.Write(decoder.pending)
	memory.PutBuffer(decoder.pending)
	decoder.pending = nil
	x.reserveForDecoderLocked()
}

// reserveForDecoderLocked accounts for the decoder's memory. If memory is low, it gives up the frames of this and of
// other streams, then the merged form, and the metadata last.
func (x *exchange) reserveForDecoderLocked() {
	// Release frames before memory runs out. reclaimFrames has to wait for the streams that are busy at that moment.
	if x.recorder.limiter.IsUnderPressure() {
		x.releaseFramesLocked()
	}

	decoder := &x.responseDecoder
	tryReserve := func() bool { return decoder.reservation.ResizeWithHeadroom(decoder.memoryBytes()) }
	if tryReserve() {
		return
	}
	if decoder.stream.IsMerging() {
		x.releaseFramesLocked()
		if tryReserve() || x.recorder.reclaimFrames(tryReserve) {
			return
		}
		decoder.stream.DiscardMerged()
	}
	if !decoder.reservation.Resize(decoder.memoryBytes()) {
		decoder.stop()
	}
}

// releaseFramesLocked discards the frames of a stream that is being merged.
func (x *exchange) releaseFramesLocked() {
	x.mayHaveFrames.Store(false)
	stream := x.responseDecoder.stream
	if stream == nil || !stream.IsMerging() || len(x.responseBody.Data) == 0 {
		return
	}
	if !stream.Metadata().IsStream {
		return
	}
	x.responseBody.discard()
	x.responseBody.Omitted = event.OmittedMemory
}

// finishDecodingLocked decodes the rest of the response, and releases frames that the event cannot use.
func (x *exchange) finishDecodingLocked() {
	x.decodePendingLocked()
	stream, body := x.responseDecoder.stream, &x.responseBody
	if stream == nil || body.Size <= x.config.MaxPayloadBytes {
		return
	}

	if body.Omitted == event.OmittedMemory {
		body.Omitted = event.OmittedSize // More memory would not have helped.
	}
	// Only a failure carries the first frames.
	decoded := stream.Metadata()
	if decoded.Completion == payload.Complete && decoded.ErrorType == "" && x.response.Status/100 == 2 {
		body.discard()
	}
}

// reclaimFrames discards the frames of streams that are being merged until tryReserve succeeds, and reports whether it
// did. Frames are about fifty times as large as their merged form, so one stream makes room for many answers.
//
// It waits for the lock of each such stream. The caller may hold the lock of one exchange, provided that it has called
// releaseFramesLocked on it. No one starts to wait for that exchange afterwards, so the waits cannot form a cycle.
func (r *Recorder) reclaimFrames(tryReserve func() bool) bool {
	for _, x := range r.exchangesWithFrames() {
		x.releaseFrames()
		if tryReserve() {
			return true
		}
	}
	return tryReserve()
}

func (r *Recorder) exchangesWithFrames() []*exchange {
	r.mu.Lock()
	defer r.mu.Unlock()
	var exchanges []*exchange
	for x := range r.inFlight {
		if x.mayHaveFrames.Load() {
			exchanges = append(exchanges, x)
		}
	}
	return exchanges
}

// releaseFrames is releaseFramesLocked for another goroutine.
func (x *exchange) releaseFrames() {
	// There is no need to wait for a stream that has released its frames in the meantime.
	if !x.mayHaveFrames.Load() {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.releaseFramesLocked()
}
