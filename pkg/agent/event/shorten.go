/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
	"github.com/sidenote-dev/sidenote/pkg/payload/media"
)

// IsLarge reports whether e has a body that exceeds maxPayloadBytes and is sent to the sink all the same.
func (b *Builder) IsLarge(e *Event) bool {
	return b.settings.AllowsLargeBodies && int64(len(e.Data())) > b.settings.MaxPayloadBytes
}

// CanShorten reports whether the data of e is a body, outside the kserve profile, whose subscribers expect the complete
// body.
func CanShorten(e *Event) bool {
	return KindOf(e.Type()).HasBody && !hasKServeProfile(e)
}

// OmittedReason returns the attribute omitted, or an empty string.
func OmittedReason(e *Event) string {
	return extension(e, cloudevent.Omitted)
}

// Strip returns a copy of e without its data, with the given Omitted* reason and the IDs that the body had. CanShorten
// must be true for e.
func (b *Builder) Strip(e *Event, reason string) *Event {
	withoutData, _ := OmitData(e, reason)
	return b.policy.keepClaims(e, withoutData)
}

// Shorten returns a copy of a large event as it would have been built with the limit maxPayloadBytes. If nothing of the
// body is left, the copy has the given Omitted* reason. e may come from the spool, and CanShorten must be true for it.
func (b *Builder) Shorten(e *Event, reason string) *Event {
	kind := cloudevent.Kind(e.Type())
	request := payload.Request{Method: extension(e, cloudevent.HTTPMethod), Path: e.Subject()}
	if kind == cloudevent.KindRequest {
		request.Body = payload.Body{ContentType: e.DataContentType(), Data: e.Data()}
	}
	decoder := payload.Detect(request)

	c := content{contentType: e.DataContentType()}
	if kind == cloudevent.KindResponse {
		mergedReason := reason
		if reason == OmittedUndeliverable {
			mergedReason = OmittedSize // Only a large stream is merged to save its event.
		}
		c.mergeFrames(decoder, e.Data(), b.settings.MaxPayloadBytes, mergedReason)
	}
	if c.data == nil {
		c.cut(decoder, e, b.settings.MaxPayloadBytes)
	}
	if c.data == nil {
		return b.Strip(e, reason)
	}

	attributes, omitted := splitAttributes(e)
	if c.omittedReason != "" && OmittedReason(e) != OmittedHistory {
		attributes = setAttribute(attributes, cloudevent.Omitted, c.omittedReason)
	}
	if c.mergedReason != "" {
		attributes = setAttribute(attributes, cloudevent.Merged, c.mergedReason)
	}
	if c.isPartial {
		attributes = setAttribute(attributes, cloudevent.Partial, "true")
		attributes = slices.DeleteFunc(attributes, func(a Attribute) bool { return a.Name == cloudevent.InferenceHeaderLen })
	}
	if (c.omittedReason != "" || c.isPartial) && extension(e, cloudevent.BodyBytes) == "" {
		attributes = setAttribute(attributes, cloudevent.BodyBytes, strconv.Itoa(len(e.Data())))
	}
	if c.omittedReason != "" && kind != cloudevent.KindRequest && extension(e, cloudevent.GenAIResponseID) == "" {
		decoded := decoder.ResponseMetadata(payload.Body{ContentType: c.contentType, Data: c.data})
		attributes = appendResponseID(attributes, &decoded)
	}
	return New(b.policy.limitAttributes(attributes, omitted, c.contentType), c.contentType, c.data)
}

// mergeFrames sets c to the merged form of data, if that is an LLM's stream and the result fits.
func (c *content) mergeFrames(decoder payload.Decoder, data []byte, maxBytes int64, reason string) {
	if bodyparse.IsOneObject(c.contentType, data) || !decoder.MayDecode(data) {
		return
	}
	options := payload.StreamOptions{ContentType: c.contentType, MaxMergedBytes: maxBytes}
	stream := decoder.NewStream(options)
	stream.Write(data)
	merged, err := stream.Merged()
	if err != nil {
		return
	}
	c.data, c.contentType, c.mergedReason = merged, contentTypeJSON, reason
	if stream.LacksLogProbabilities() {
		c.omittedReason = OmittedMedia
	}
}

// cut sets c to the body of e without its media and a chat's older messages, if that fits. A failure otherwise keeps
// the beginning.
func (c *content) cut(decoder payload.Decoder, e *Event, maxBytes int64) {
	kind := cloudevent.Kind(e.Type())
	data, isWhole := e.Data(), false
	if media.MayContain(data) && extension(e, cloudevent.InferenceHeaderLen) == "" {
		var history *payload.HistoryCutter
		var cutter media.Cutter
		if kind == cloudevent.KindRequest {
			history = decoder.NewHistoryCutter(maxBytes)
		} else {
			cutter.CutsLogProbabilities = decoder.MayBeLLMResponse(data[:min(len(data), streamChunkBytes)])
		}
		data = cutChunks(data, &cutter, history, maxBytes)
		historyBytes, isUsable := history.SavedBytes()
		isWhole = isUsable && int64(len(data)) <= maxBytes
		switch {
		case historyBytes > 0:
			c.omittedReason = OmittedHistory
		case cutter.SavedBytes() > 0:
			c.omittedReason = OmittedMedia
		}
	}

	switch {
	case isWhole:
		c.data = bytes.Clone(data)
	case kind == cloudevent.KindFailure:
		c.data, c.contentType, c.isPartial = bytes.Clone(data[:maxBytes]), contentTypeOctetStream, true
	}
}

// cutChunks applies both cutters to a copy of data. It stops as soon as the result cannot fit into maxBytes.
func cutChunks(data []byte, cutter *media.Cutter, history *payload.HistoryCutter, maxBytes int64) (cut []byte) {
	isFull := func() bool { return int64(len(cut)-cutter.PendingBytes()) > maxBytes+history.SlackBytes() }
	for chunk := range slices.Chunk(data, streamChunkBytes) {
		if cut = cutter.Append(cut, chunk); isFull() {
			if cut = history.Cut(cut, cutter.PendingBytes()); isFull() {
				return cut
			}
		}
	}
	return history.Cut(cut, cutter.PendingBytes())
}
