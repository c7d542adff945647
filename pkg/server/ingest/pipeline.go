/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// PipelineOptions configures a Pipeline.
type PipelineOptions struct {
	// Redact lists the JSON fields whose values are redacted. See RedactHelp. Credentials are always redacted.
	Redact []string
	// TeamBy is the metadata attribute that names the team of an exchange. See table.Exchange.Team.
	TeamBy string
}

// Pipeline redacts the bodies of exchanges, and derives columns from them. It does no I/O, and is safe for concurrent
// use.
type Pipeline struct {
	redactor      redactor
	conversations *conversations
	teamBy        string
}

// NewPipeline returns an error if a name in Redact has no letter or digit.
func NewPipeline(options PipelineOptions) (*Pipeline, error) {
	names, err := parseSensitiveNames(options.Redact)
	if err != nil {
		return nil, err
	}
	return &Pipeline{
		redactor:      redactor{names: names},
		conversations: newConversations(options.TeamBy),
		teamBy:        options.TeamBy,
	}, nil
}

// prepareEvent does all that is possible with one event, so that little is left for FinalizeRow.
func (p *Pipeline) prepareEvent(event *table.Event) {
	if event.Kind == table.KindReport {
		return
	}
	x := &event.Exchange
	p.redactor.redact(x)
	if event.Kind == table.KindRequest {
		p.conversations.observeRequest(x, x.DecodeRequestBody())
	} else {
		p.conversations.observeResponse(x, x.DecodeResponseBody())
	}
}

// FinalizeRow completes a row whose events came from a Handler: it redacts what the response repeats of a redacted
// request, and sets ConversationID. Call it after a join or an expiry, and again after a backfill. Until
// then, an event has a ConversationID only if one can be derived from that event alone.
func (p *Pipeline) FinalizeRow(x *table.Exchange) {
	if hasUnrecognizedAnswer(x) {
		setResponseMetadata(x)
		x.Sanitize()
	}
	if p.redactor.redactInputRepeats(x) {
		x.DecodeBodies()
	}
	x.ReconcileBodies()
	p.conversations.assign(x)
}

// PrepareReplayResult sanitizes, redacts and decodes the result of a replay. It keeps ConversationID, which was copied
// from the recorded exchange.
func (p *Pipeline) PrepareReplayResult(x *table.Exchange) {
	x.Sanitize()
	p.redactor.redact(x)
	p.redactor.redactInputRepeats(x)
	x.DecodeBodies()
}
