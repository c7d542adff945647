/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"context"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/transcript"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// firstInput returns an excerpt of the first input of a conversation that is not empty.
func firstInput(conversation table.Conversation) string {
	return cmp.Or(conversation.FirstInput, conversation.Latest.Input)
}

// readHeading returns the conversation's title: the user's first question, with the middle cut out if it is long.
func (c *conversationReader) readHeading(ctx context.Context) (string, error) {
	const maxRunes = 150

	var question string
	var err error
	if c.totals.Latest.SessionID != "" && c.totals.Turns > 1 {
		question, err = c.readMainQuestion(ctx)
	}
	return strutil.Abridge(cmp.Or(question, firstInput(c.totals), "Conversation"), maxRunes), err
}

// readMainQuestion returns the input of the first turn that offers tools or is part of a longer chat, or "". This skips
// the side requests with which a session can begin, such as for a title or a quota.
func (c *conversationReader) readMainQuestion(ctx context.Context) (string, error) {
	const maxTurns = 6

	query := c.query(table.AllColumns)
	query.Limit = maxTurns
	var builder transcript.Builder
	var turns []*transcript.Turn
	var inputs []string
	err := c.each(ctx, query, func(x *table.Exchange) bool {
		inputs = append(inputs, table.Excerpt(x.Input))
		turns = append(turns, builder.Add(x)...)
		return true
	})

	isMain := make(map[int]bool)
	for _, turn := range append(turns, builder.Flush()...) {
		isMain[turn.Number] = len(turn.Tools) > 0 || turn.Relation == transcript.Resumes
		if turn.Relation == transcript.Continues {
			isMain[turn.Number], isMain[turn.Parent] = true, true
		}
	}
	for i, input := range inputs {
		if isMain[i+1] && input != "" {
			return input, err
		}
	}
	return "", err
}
