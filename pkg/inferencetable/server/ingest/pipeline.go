/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package ingest

import (
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/conversation"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/redact"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/decode"
)

// PipelineOptions configures a Pipeline.
type PipelineOptions struct {
	// Redact says what is redacted besides credentials.
	Redact redact.Options
	// TeamBy is the metadata attribute that names the team of an exchange. See table.Exchange.Team.
	TeamBy string
}

// Pipeline holds the redactor and the conversation linker. A [Handler] uses them for each event, and the database for
// each joined row. It does no I/O, and is safe for concurrent use.
type Pipeline struct {
	// Redactor applies PipelineOptions.Redact.
	Redactor *redact.Redactor

	conversations *conversation.Linker
	teamBy        string
}

// NewPipeline returns a Pipeline, or an error if options.Redact is invalid.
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

// FinalizeRow completes a row once its request and response are joined, or the wait for one of them has expired. It
// drops an error body that may repeat a redacted value, and sets InferenceStatus and ConversationID.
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
