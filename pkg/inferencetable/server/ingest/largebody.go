/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"cmp"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/media"
)

// maxSmallBodyBytes is the size up to which a body is always stored whole. Every Broker takes such a body, so a sidecar
// shortens to this size too.
const maxSmallBodyBytes = 700 << 10

// reduction is what has become of a body for lack of space.
type reduction string

const (
	keptWhole reduction = "whole"
	shortened reduction = "shortened"
	omitted   reduction = "omitted"
)

// reduceLargeBody shortens or omits the redacted body of an event, if it is large and the volume lacks room. It first
// reads the user, the session and the response's ID from the whole body, because an erasure needs them.
func (h *Handler) reduceLargeBody(event *table.Event) reduction {
	x := &event.Exchange
	body, setBody, reason, readWhole := x.ResponseBody(), x.SetResponseBody, &x.ResponseOmitted, decode.Response
	if event.Kind == table.KindRequest {
		body, setBody, reason, readWhole = x.RequestBody(), x.SetRequestBody, &x.RequestOmitted, decode.Request
	}
	hasRoom := h.options.HasRoomForLargeBody
	if len(body.Data) <= maxSmallBodyBytes || hasRoom == nil || hasRoom(int64(len(body.Data))) {
		return keptWhole
	}

	readWhole(x)
	x.SearchText = "" // Decoding adds to it, and replaces the other texts.
	data, fits := cutMedia(body)
	setBody(data)
	if !fits {
		*reason = table.OmittedVolume
		return omitted
	}
	*reason = cmp.Or(*reason, table.OmittedMedia)
	return shortened
}

// cutMedia returns a copy of a body without its media, if that is a small body.
func cutMedia(body payload.Body) (data []byte, fits bool) {
	const chunkBytes = 64 << 10

	if body.JSONBytes > 0 || !media.MayContain(body.Data) {
		return nil, false
	}
	var cutter media.Cutter
	for chunk := range slices.Chunk(body.Data, chunkBytes) {
		if data = cutter.Append(data, chunk); len(data)-cutter.PendingBytes() > maxSmallBodyBytes {
			return nil, false
		}
	}
	// Nothing is saved if the body ends within its only media.
	if len(data) > maxSmallBodyBytes || cutter.SavedBytes() == 0 {
		return nil, false
	}
	return data, true
}
