/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package event

import "github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"

// ReleaseRequest frees the data of a finished request whose event has yet to be built. The event keeps the attributes
// that come from the body, and has OmittedMemory. ReleaseRequest returns the size of what body holds instead.
func (b *Builder) ReleaseRequest(exchange *Exchange, body *Body) (retainedBytes int64) {
	body.omitForMemory()
	decoder := *b.decoder
	decoder.fieldPaths = b.FieldPaths()
	c := decoder.decodeRequest(exchange, body)
	body.ScannedClaims = new(c.claims)
	return int64(len(c.claims.User.Value)+len(c.claims.Session.Value)) + body.releaseData(&c)
}

// ReleaseResponse is ReleaseRequest for a response. It also frees response.Stream. The outcome of the exchange does
// not change.
func (b *Builder) ReleaseResponse(exchange *Exchange, response *Response) (retainedBytes int64) {
	response.omitForMemory()
	// With payload: None, a stream is merged only for its fields, and no body may expand beyond maxPayloadBytes.
	decoder, settings := *b.decoder, *b.settings
	settings.Payload = agentconfig.PayloadNone
	decoder.settings = &settings
	c := decoder.decodeResponse(exchange, response)
	response.Stream = nil
	return response.releaseData(&c)
}

// omitForMemory sets OmittedMemory, unless the event would omit its data anyway.
func (b *Body) omitForMemory() {
	if b.IsCapturedInFull() && (b.Omitted == "" || isShortened(b.Omitted)) {
		b.Omitted = OmittedMemory
	}
}

// releaseData replaces Data by what c has found in it, and returns the size of that.
func (b *Body) releaseData(c *content) (retainedBytes int64) {
	b.Data, b.ContentEncoding, b.MessageEncoding = nil, "", ""
	b.Size, b.Complete, b.Omitted = c.bodyBytes-b.UnseenBytes, c.isComplete, c.omittedReason
	b.ScannedMetadata, b.ScannedFields = new(c.decoded), c.fields
	for _, value := range c.fields {
		retainedBytes += int64(len(value))
	}
	for _, value := range c.decoded.Attributes() {
		retainedBytes += int64(len(value))
	}
	return retainedBytes
}
