/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"github.com/sidenote-dev/sidenote/pkg/server/conversation"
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

// Pipeline is what a [Handler] shares with the steps that follow a join: the rules of redaction, and the recent
// conversations. It does no I/O, and is safe for concurrent use.
type Pipeline struct {
	// Redactor applies PipelineOptions.Redact.
	Redactor *redact.Redactor

	conversations *conversation.Linker
	teamBy        string
}

// NewPipeline returns an error if Redact is invalid.
func NewPipeline(options PipelineOptions) (*Pipeline, error) {
	redactor, err := redact.New(options.Redact)
	if err != nil {
		return nil, err
	}
	return &Pipeline{
		Redactor:      redactor,
		conversations: conversation.NewLinker(options.TeamBy),
		teamBy:        options.TeamBy,
	}, nil
}

// FinalizeRow completes a row whose events came from a Handler: it omits a failure that may repeat a redacted
// value, and sets InferenceStatus and ConversationID. Call it after a join or an expiry.
// Until then, an event has a ConversationID only if one can be derived from that event alone.
func (p *Pipeline) FinalizeRow(x *table.Exchange) {
	if hasUnrecognizedAnswer(x) {
		setResponseMetadata(x)
		x.Sanitize()
	}
	if p.Redactor.RedactJoined(x) {
		decode.Bodies(x)
	}
	decode.Reconcile(x)
	x.InferenceStatus = decode.InferenceStatus(x)
	p.conversations.Assign(x)
}

// PrepareReplayResult sanitizes, redacts and decodes the result of a replay. It keeps ConversationID, which was copied
// from the recorded exchange.
func (p *Pipeline) PrepareReplayResult(x *table.Exchange) {
	x.Sanitize()
	p.Redactor.Redact(x)
	p.Redactor.RedactJoined(x)
	decode.Bodies(x)
}
