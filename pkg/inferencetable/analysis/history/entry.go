/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package history

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmrequest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

// entry is what a model server has stored under an ID: one item, or the input and the output of a response.
type entry struct {
	reference
	origin *origin
	// previousID is the request's previous_response_id, or "".
	previousID string
	items      []item
	// isWhole is false if part of the entry was not logged.
	isWhole bool
}

// reference is the ID of a response or of an item.
type reference struct {
	id     string
	isItem bool
}

type item struct {
	llmrequest.Item
	isRedacted bool
}

// origin holds the columns that decide which stored responses an exchange may refer to.
type origin struct {
	conversation
	key      table.Key
	service  string
	metadata map[string]string
}

// conversation identifies a conversation. It needs no field for the team, because the team is hashed into id.
type conversation struct {
	namespace, userID, id string
	// soleKey is the key of an exchange that has no conversation ID.
	soleKey table.Key
}

func newOrigin(x *table.Exchange) *origin {
	c := conversation{namespace: x.Namespace, userID: x.UserID, id: x.ConversationID}
	if c.id == "" {
		c.soleKey = x.Key()
	}
	return &origin{conversation: c, key: x.Key(), service: x.Service, metadata: x.Metadata}
}

// hasSameOwner reports whether two exchanges share their namespace, team and user. The CLI does not know which attribute
// names the team, so either the conversation IDs must show that the team is the same, or all attributes must match.
func (o *origin) hasSameOwner(other *origin) bool {
	if o.conversation == other.conversation {
		return true
	}
	hasSameUser := o.namespace == other.namespace && o.userID == other.userID
	suffixStart := len(o.id) - table.TenantSuffixLength
	hasSameTenant := suffixStart > 0 && strings.HasSuffix(other.id, o.id[suffixStart:])
	return hasSameUser && (hasSameTenant || maps.Equal(o.metadata, other.metadata))
}

// follows reports whether o comes after other. Equal times count, because a sender's clock may be coarse.
func (o *origin) follows(other *origin) bool {
	return other.key.Time <= o.key.Time && other.key != o.key
}

// newInputEntry returns an entry with the input items of an exchange's request, under the ID of its response.
func newInputEntry(x *table.Exchange) *entry {
	input, previousID, isWhole := llmrequest.InputItems(x.RequestBody())
	return &entry{
		reference:  reference{id: x.ResponseID},
		origin:     newOrigin(x),
		previousID: previousID,
		items:      newItems(input, x.RequestRedacted),
		isWhole:    isWhole && x.RequestOmitted == "",
	}
}

// newEntries returns one entry per output item if ofItems is set, and otherwise one for the whole response.
func newEntries(x *table.Exchange, ofItems bool) []*entry {
	// Skip other APIs, and GET requests, which only fetch a stored response without its input.
	if x.Method == http.MethodGet || x.Decoder().Protocol() != payload.ProtocolOpenAIResponses {
		return nil
	}
	stored, isWhole := llmrequest.OutputItems(x.ResponseBody())
	output := newItems(stored, x.Redacted)
	if !ofItems {
		response := newInputEntry(x)
		response.items = append(response.items, output...)
		response.isWhole = response.isWhole && isWhole && x.ResponseOmitted == ""
		return []*entry{response}
	}

	origin := newOrigin(x)
	entries := make([]*entry, len(output))
	for i, current := range output {
		id := reference{id: current.ID, isItem: true}
		entries[i] = &entry{reference: id, origin: origin, items: []item{current}, isWhole: x.ResponseOmitted == ""}
	}
	return entries
}

func newItems(stored []llmrequest.Item, isRedacted bool) []item {
	items := make([]item, len(stored))
	for i, current := range stored {
		items[i] = item{Item: current, isRedacted: isRedacted && table.HasPlaceholder(current.JSON)}
	}
	return items
}

// equal reports whether two entries hold the same content, as when a transformer and its predictor both log it.
func (e *entry) equal(other *entry) bool {
	return e.previousID == other.previousID && e.isWhole == other.isWhole && slices.Equal(e.items, other.items)
}

func (e *entry) sizeBytes() int64 {
	const entryBytes = 512

	size := int64(entryBytes + len(e.id) + len(e.previousID))
	for name, value := range e.origin.metadata {
		size += int64(table.MetadataEntryBytes + len(name) + len(value))
	}
	for _, current := range e.items {
		size += current.sizeBytes()
	}
	return size
}

func (i item) sizeBytes() int64 {
	const itemBytes = 64

	return int64(itemBytes + len(i.ID) + len(i.JSON))
}
