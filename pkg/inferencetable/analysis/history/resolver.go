/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package history makes requests to the Responses API self-contained.
//
// With previous_response_id or an item reference, a client leaves its history to the model server. A [Resolver] finds
// that history in the table, and returns the exchange as it would be if the client had resent it. So the conversation
// page, export and replay treat all clients alike.
package history

import (
	"context"
	"iter"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/bodies/llmrequest"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/payload"
)

const (
	// maxHistoryBytes bounds one request's history. It also stops the lookup if responses refer to each other in a cycle.
	maxHistoryBytes = 16 << 20
	// readAheadBytes bounds the exchanges that ResolveNewestFirst holds back.
	readAheadBytes = 16 << 20
)

// Resolver resolves the references of requests for one page or command. It is not safe for concurrent use.
type Resolver struct {
	index index
	// bodyMemory reserves the memory to build and process the largest resolved request so far.
	bodyMemory *membudget.Scope
}

// NewResolver returns a Resolver. If ctx carries a memory budget, the Resolver's memory counts against it.
func NewResolver(ctx context.Context, querier table.Querier) *Resolver {
	return &Resolver{index: index{querier: querier, memory: membudget.NewScope(ctx)}, bodyMemory: membudget.NewScope(ctx)}
}

// Resolve returns a copy of an exchange with the referenced history inlined into its request, or the exchange itself if
// there is nothing to add. The exchange must include its bodies. If part of the history was redacted, the copy has
// RequestRedacted set.
//
// A referenced ID is first looked up among the earlier responses of the same conversation, and then among the last 30
// days' responses with the same namespace, team and user. The reference stays unresolved if no such
// response is stored in full, if different responses share the ID, or if the history exceeds 16 MiB.
func (r *Resolver) Resolve(ctx context.Context, x *table.Exchange) (*table.Exchange, error) {
	if !refersToResponses(x) {
		return x, nil
	}
	r.index.refresh()
	chain, err := r.findChain(ctx, newInputEntry(x))
	if err != nil || chain == nil {
		return x, err
	}

	resolved := *x
	var items []llmrequest.Item
	var size int64
	// One missing item already makes a request unusable, so stop searching after the first miss.
	maySearch := true
	for _, turn := range slices.Backward(chain) {
		for _, current := range turn.items {
			if current.IsReference {
				stored, err := r.index.find(ctx, turn.origin, reference{id: current.ID, isItem: true}, maySearch)
				if err != nil {
					return nil, err
				}
				if stored != nil && stored.isWhole {
					current = stored.items[0]
				} else {
					maySearch = false
				}
			}
			if current.isRedacted {
				resolved.Redacted, resolved.RequestRedacted = true, true
			}
			items = append(items, current.Item)
			if size += current.sizeBytes(); size > maxHistoryBytes {
				return x, nil
			}
		}
	}
	if err := r.bodyMemory.ReserveAtLeast(ctx, (1+membudget.RowCopies)*size); err != nil {
		return nil, err
	}
	resolved.SetRequestBody(llmrequest.WithInput(x.RequestBody(), items))
	return &resolved, nil
}

func refersToResponses(x *table.Exchange) bool {
	return x.Decoder().Protocol() == payload.ProtocolOpenAIResponses && llmrequest.RefersToResponses(x.RequestBody())
}

// findChain returns a turn and all its previous responses, newest first, or nil if one is missing.
func (r *Resolver) findChain(ctx context.Context, turn *entry) ([]*entry, error) {
	var chain []*entry
	for size := int64(0); turn != nil && turn.isWhole && size <= maxHistoryBytes; {
		chain = append(chain, turn)
		if turn.previousID == "" {
			return chain, nil
		}
		size += turn.sizeBytes()
		var err error
		if turn, err = r.index.find(ctx, turn.origin, reference{id: turn.previousID}, true); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// ResolveNewestFirst applies Resolve to a sequence that ends with its first error. It reads ahead, so a history that is
// among the next 16 MiB of the sequence costs no query. Those exchanges are not reserved in a memory budget.
func (r *Resolver) ResolveNewestFirst(
	ctx context.Context, exchanges iter.Seq2[*table.Exchange, error],
) iter.Seq2[*table.Exchange, error] {
	return func(yield func(*table.Exchange, error) bool) {
		ahead := &r.index.ahead
		drain := func(maxBytes int64) bool {
			for ahead.bytes > maxBytes {
				x, err := r.Resolve(ctx, ahead.exchanges[0])
				ahead.pop()
				if !yield(x, err) || err != nil {
					return false
				}
			}
			return true
		}
		for x, err := range exchanges {
			if err != nil || (len(ahead.exchanges) == 0 && !refersToResponses(x)) {
				if !yield(x, err) || err != nil {
					return
				}
				continue
			}
			ahead.push(x)
			if !drain(readAheadBytes) {
				return
			}
		}
		drain(0)
	}
}

type queue struct {
	exchanges []*table.Exchange
	bytes     int64
	// indexed marks how much of the queue has been added to the index: exchanges[:indexed].
	indexed int
}

func (q *queue) push(x *table.Exchange) {
	q.exchanges = append(q.exchanges, x)
	q.bytes += x.SizeBytes()
}

func (q *queue) pop() {
	q.bytes -= q.exchanges[0].SizeBytes()
	q.exchanges[0] = nil
	q.exchanges = q.exchanges[1:]
	q.indexed = max(q.indexed-1, 0)
}
