/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/contents"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmrequest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/payload/bodyparse"
)

// storedHistories finds the turns that continue a match without resending it, because the model server has
// stored it. It follows the IDs in the bodies: a conversation ID alone would lose the link at a restart of the table.
type storedHistories struct {
	// since has the time of the oldest match at each endpoint.
	since map[endpoint]table.Timestamp
	// ids has the responses, items and conversations by which a request can continue a match or a later turn.
	ids map[historyID]bool
}

// endpoint is where a model server takes the turns of a history.
type endpoint struct {
	namespace, service, path string
}

// historyID is an ID within a tenant, because clients choose what they refer to.
type historyID struct {
	tenant table.Digest
	id     string
}

// addMatches notes the rows, which need only [table.ShortColumns], whose protocol can have a stored history.
func (h *storedHistories) addMatches(teamBy string, matches []*table.Exchange) {
	if h.since == nil {
		h.since, h.ids = make(map[endpoint]table.Timestamp), make(map[historyID]bool)
	}
	for _, x := range matches {
		protocol := payload.ForPath(x.Path).Protocol()
		// KServe's logger sends no path.
		isResponsesAPI := protocol == payload.ProtocolOpenAIResponses || strings.HasPrefix(x.ResponseID, "resp_")
		if !isResponsesAPI && protocol != payload.ProtocolAnthropic {
			continue
		}
		at := endpoint{namespace: x.Namespace, service: x.Service, path: x.Path}
		if x.ResponseID != "" && isFetch(x) { // Only a GET has the answer to a background request.
			at.path, _, _ = strings.Cut(x.Path, "/"+x.ResponseID)
		}
		if since, isKnown := h.since[at]; !isKnown || x.Time < since {
			h.since[at] = x.Time
		}
		h.add(x.Tenant(teamBy), x.ResponseID)
	}
}

func (h *storedHistories) add(tenant table.Digest, ids ...string) {
	for _, id := range ids {
		if id != "" {
			h.ids[historyID{tenant, id}] = true
		}
	}
}

// addTurn notes the IDs by which a request can continue a complete row.
func (h *storedHistories) addTurn(tenant table.Digest, x *table.Exchange) {
	h.add(tenant, x.ResponseID, x.ConversationID)
	items, _ := llmrequest.OutputItems(x.ResponseBody())
	for _, item := range items {
		h.add(tenant, item.ID)
	}
}

// isContinuedBy reports whether a complete row refers to a match, or to a later turn that has been added.
func (h *storedHistories) isContinuedBy(tenant table.Digest, x *table.Exchange) bool {
	request := contents.BriefRequest(x.Decoder(), x.RequestBody())
	references := llmrequest.ItemReferences(x.RequestBody())
	if previousID := cmp.Or(request.PreviousResponseID, echoedPreviousID(x)); previousID != "" {
		references = append(references, previousID)
	}
	// The conversation links a turn whose predecessor was not logged, and the turns that specify a server's conversation.
	if len(references) > 0 || request.ServerConversationID != "" {
		references = append(references, x.ConversationID)
	}
	return slices.ContainsFunc(references, func(id string) bool { return h.ids[historyID{tenant, id}] })
}

// echoedPreviousID returns the previous_response_id that a response repeats, for a row without its request.
func echoedPreviousID(x *table.Exchange) string {
	for frame := range bodyparse.Frames(x.Response) {
		return cmp.Or(frame.Get("previous_response_id").Str, frame.Get("response.previous_response_id").Str)
	}
	return ""
}

// keepLaterTurns reports the later turns of the stored histories that have a match.
func (f *turnFinder) keepLaterTurns(ctx context.Context) error {
	for at, since := range f.histories.since {
		filter := f.team.With("namespace", at.namespace).With("service", at.service).With("path", at.path)
		filter.Since = since.Time()
		if payload.ForPath(at.path).Protocol() == payload.ProtocolAnthropic {
			filter.Text = "previous_message_id" // Most clients of this API resend their history, and need not be read.
		}
		var later []*table.Exchange
		found := f.Querier.Select(ctx, table.Query{Filter: filter, OldestFirst: true})
		for x, err := range table.SkipUnreadable(found, f.unreadable) {
			if err != nil {
				return fmt.Errorf("look for later turns: %w", err)
			}
			tenant := x.Tenant(f.TeamBy)
			switch {
			case f.matcher.Matches(x):
				f.histories.addTurn(tenant, x)
			case len(later) <= maxKept && f.histories.isContinuedBy(tenant, x):
				f.histories.addTurn(tenant, x)
				later = append(later, table.ShortColumns.Apply(x))
			}
		}
		if err := f.kept.add(ctx, later, KeptLaterTurn); err != nil {
			return err
		}
	}
	return nil
}
