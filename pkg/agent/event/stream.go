/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"bytes"
	"errors"
	"net/http"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// streamChunkBytes is how much is decoded between two checks of the memory limit.
const streamChunkBytes = 16 << 10

// NewStream returns a decoder for a response that is still arriving. It merges the frames if the event could carry
// the merged form.
func (b *Builder) NewStream(exchange *Exchange, contentType string) *payload.Stream {
	return b.decoder.newStream(exchange, contentType)
}

func (d *bodyDecoder) newStream(exchange *Exchange, contentType string) *payload.Stream {
	options := payload.StreamOptions{ContentType: contentType}
	if d.canMerge(exchange) {
		options.MaxMergedBytes = d.settings.LargestBody()
	}
	return exchange.decoder.NewStream(options)
}

// canMerge reports whether a streamed response may be logged as one merged JSON response. It is false for an exchange
// that has a body only if it fails, because failures are not merged. Attributes from its fields need it too.
func (d *bodyDecoder) canMerge(exchange *Exchange) bool {
	operation := exchange.decoder.Operation()
	canStream := operation != payload.OperationEmbeddings && operation != payload.OperationRerank
	sendsBody := exchange.MayKeepBodies() && d.settings.Payload == agentconfig.PayloadAll &&
		!d.settings.usesKServeProfile() && d.settings.Mode != agentconfig.ModeRequest
	mayBeLLM := exchange.decoder.Family() == payload.FamilyLLM || exchange.decoder.IsTentative()
	return mayBeLLM && canStream && (sendsBody || len(d.responsePaths) > 0)
}

// readResponseMetadata sets c.decoded, and c.stream if the response may be merged. decodeErr is the error from
// Body.decode.
func (d *bodyDecoder) readResponseMetadata(exchange *Exchange, response *Response, c *content, decodeErr error) {
	body := &response.Body
	isCapturedInFull := body.IsCapturedInFull()
	isDecodedInFull := isCapturedInFull && decodeErr == nil
	outgrewLimit := errors.Is(decodeErr, errBodyTooLarge) || errors.Is(decodeErr, errMemoryLimit)
	isJSON := bytes.HasPrefix(c.data, []byte("{")) || bytes.HasPrefix(c.data, []byte("["))
	mayDecode := response.Stream != nil || exchange.decoder.MayDecode(c.data)

	switch {
	case body.ScannedMetadata != nil:
		c.decoded = *body.ScannedMetadata
		return
	case response.Stream != nil:
		c.stream = response.Stream
		isDecodedInFull = true
	case !mayDecode && (isJSON || len(c.data) == 0):
		if response.hasErrorStatus() || !payload.MayReportError(c.data) {
			return
		}
	case outgrewLimit && mayDecode:
		c.data = nil
		c.stream = d.newStream(exchange, c.contentType)
		isDecodedInFull = decompressInto(c.stream, body) && isCapturedInFull
	case (d.settings.mergesStreams() || len(d.responsePaths) > 0) && mayDecode && d.canMerge(exchange) &&
		isCapturedInFull && !bodyparse.IsOneObject(c.contentType, c.data):
		c.stream = d.newStream(exchange, c.contentType)
		if !copyToStream(c.stream, c.data, body, c.decompressedBytes(body)) {
			c.stream = nil
		}
	}

	if c.stream != nil {
		c.stream.Close()
		c.decoded = c.stream.Metadata()
	} else {
		c.decoded = exchange.decoder.ResponseMetadata(payload.Body{ContentType: c.contentType, Data: c.data})
	}

	// Blame the server for a stream without its final frame only if the sidecar has received and decoded the whole body.
	hasEnded := body.Complete && isDecodedInFull && response.Status == http.StatusOK
	switch {
	case hasEnded:
		c.decoded.ErrorType = c.decoded.Failure()
	case c.decoded.Completion == payload.Incomplete && c.decoded.ErrorType == "":
		c.decoded.FinishReasons = nil
	}
	if body.Complete && !isDecodedInFull && c.stream != nil {
		c.stream.DiscardMerged()
	}
}

// decompressInto decompresses a body into stream chunk by chunk, so the whole result is never in memory. It returns
// false if memory runs out or decompression fails.
func decompressInto(stream *payload.Stream, body *Body) bool {
	decompressor := NewDecompressor(body.ContentEncoding)
	defer decompressor.Close()
	if !body.reserve(decompressor.MemoryBytes()) {
		return false
	}

	for chunk := range decompressor.Decompress(body.Data, true) {
		stream.Write(chunk)
		if !reserveForStream(stream, body, decompressor.MemoryBytes()) {
			return false
		}
	}
	return decompressor.Err() == nil
}

// copyToStream writes data to stream, and reserves memory as the stream grows. It returns false if memory runs out.
// usedBytes is the memory that the caller already uses, which must remain reserved.
func copyToStream(stream *payload.Stream, data []byte, body *Body, usedBytes int64) bool {
	for chunk := range slices.Chunk(data, streamChunkBytes) {
		stream.Write(chunk)
		if !reserveForStream(stream, body, usedBytes) {
			return false
		}
	}
	return true
}

// reserveForStream reserves memory for stream plus usedBytes, and reports whether it succeeded. If memory is short, it
// discards the stream's merged response and tries again.
func reserveForStream(stream *payload.Stream, body *Body, usedBytes int64) bool {
	if body.reserve(usedBytes + stream.MemoryBytes()) {
		return true
	}
	stream.DiscardMerged()
	return body.reserve(usedBytes + stream.MemoryBytes())
}

// applyStreamFormat decides how the event carries a successful streamed response. It uses the merged JSON response if
// there is one, unless the streams setting asks for the raw frames and they fit within the size and memory limits.
func (d *bodyDecoder) applyStreamFormat(response *Response, c *content) {
	isRequested := d.settings.mergesStreams() && !d.settings.usesKServeProfile()
	reason := c.omittedReason
	if reason == OmittedMedia && response.Stream != nil {
		// The captured frames have lost their base64 media, but response.Stream decoded them intact. Treat the frames as
		// too large, so that the event carries the complete merged response if possible.
		reason = OmittedSize
	}
	framesDoNotFit := reason == OmittedSize || reason == OmittedMemory
	canMergeAsRequested := isRequested && reason == ""
	if framesDoNotFit || canMergeAsRequested {
		if c.merge(response) {
			if !isRequested {
				c.mergedReason = reason
			}
			c.data = c.merged
			c.contentType = contentTypeJSON
			c.omittedReason = ""
			if c.stream.LacksLogProbabilities() {
				c.omittedReason = OmittedMedia
			}
			return
		}
	}

	// Some servers label server-sent events as JSON, or send no content type.
	if bodyparse.Sniff("", c.data) != bodyparse.JSON && bodyparse.Declared(c.contentType) != bodyparse.Events {
		c.contentType = contentTypeEventStream
	}
}

// merge sets c.merged, if the stream has a merged form and the memory limit allows it.
func (c *content) merge(response *Response) (ok bool) {
	if c.merged != nil || c.stream == nil || !c.stream.IsMerging() {
		return c.merged != nil
	}

	usedBytes := c.decompressedBytes(&response.Body)
	if response.Stream == nil {
		usedBytes += c.stream.MemoryBytes()
	}
	// Reserve memory for the merged JSON, which is normally smaller than the decoder's state.
	if !response.reserve(usedBytes + c.stream.MemoryBytes()) {
		return false
	}
	if merged, err := c.stream.Merged(); err == nil && response.reserve(usedBytes+int64(cap(merged))) {
		c.merged = merged
	}
	return c.merged != nil
}

// decompressedBytes returns the memory that c.data takes in addition to the captured body.
func (c *content) decompressedBytes(body *Body) int64 {
	if !body.IsCompressed() {
		return 0
	}
	return int64(cap(c.data))
}
