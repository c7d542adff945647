/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"github.com/sidenote-dev/sidenote/pkg/server/redact"
	"github.com/sidenote-dev/sidenote/pkg/table"
	"github.com/sidenote-dev/sidenote/pkg/table/decode"
)

// PipelineOptions configures a Pipeline.
type PipelineOptions struct {
	// Redact says what is redacted besides credentials.
	Redact redact.Options
	// TeamBy is the metadata attribute that names the team of an exchange. See table.Exchange.Team.
	TeamBy string
}

// Pipeline redacts the bodies of exchanges, and derives columns from them. It does no I/O, and is safe for concurrent
// use.
type Pipeline struct {
	redactor      *redact.Redactor
	conversations *conversations
	teamBy        string
}

// NewPipeline returns an error if Redact is invalid.
func NewPipeline(options PipelineOptions) (*Pipeline, error) {
	redactor, err := redact.New(options.Redact)
	if err != nil {
		return nil, err
	}
	return &Pipeline{
		redactor:      redactor,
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
	p.redactor.Redact(x)
	if event.Kind == table.KindRequest {
		p.conversations.observeRequest(x, decode.Request(x))
	} else {
		p.conversations.observeResponse(x, decode.Response(x))
	}
}

// FinalizeRow completes a row whose events came from a Handler: it omits a failure that may repeat a redacted
// value, and sets ConversationID. Call it after a join or an expiry, and again after a backfill. Until
// then, an event has a ConversationID only if one can be derived from that event alone.
func (p *Pipeline) FinalizeRow(x *table.Exchange) {
	if hasUnrecognizedAnswer(x) {
		setResponseMetadata(x)
		x.Sanitize()
	}
	if p.redactor.RedactJoined(x) {
		decode.Bodies(x)
	}
	decode.Reconcile(x)
	p.conversations.assign(x)
}

// RedactScore is [redact.Redactor.RedactScore].
func (p *Pipeline) RedactScore(score table.Score) table.Score {
	return p.redactor.RedactScore(score)
}

// PrepareReplayResult sanitizes, redacts and decodes the result of a replay. It keeps ConversationID, which was copied
// from the recorded exchange.
func (p *Pipeline) PrepareReplayResult(x *table.Exchange) {
	x.Sanitize()
	p.redactor.Redact(x)
	p.redactor.RedactJoined(x)
	decode.Bodies(x)
}
