/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package multiplex

import (
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload/tensor"
)

// finalResponseParameter is how a request asks a decoupled model to mark the end of its responses.
const finalResponseParameter = "triton_enable_empty_final_response"

// responseOrder says whether a model answers requests in order, as inferred from its responses so far.
type responseOrder int

// orderEntryBytes is the memory of an entry in streamInferPairer.orders.
const orderEntryBytes = 48

const (
	orderUnknown responseOrder = iota
	// orderOfRequests means that each request has had exactly one response, as from an ordinary model.
	orderOfRequests
	// orderArbitrary means that a model is decoupled: it sends any number of responses, at any time.
	orderArbitrary
)

// streamInferPairer assigns the messages of ModelStreamInfer to exchanges. Requests with the same ID share a lane, and
// so do all requests without one. Measured with Triton 2.51:
//
//   - An ordinary model sends one response, which is marked as final, in the order of the requests.
//   - A decoupled model need not mark the end of its responses, unless the request asks for that.
//   - An error is the last response, unless a decoupled model marks it as not final. If the request was rejected, the
//     error names no model, and keeps its place among the responses of ordinary models.
type streamInferPairer struct {
	*Splitter
	// orders records whether each model answers requests in order. The key is the hash of the model's name.
	orders map[uint64]responseOrder
}

func (p *streamInferPairer) onRequest(m Message) error {
	request := tensor.ParseProtobuf(m.Data, true)
	id := strings.Clone(request.ID)
	modelHash := hash(request.Model)
	hasDefinedEnd := request.BoolParameter(finalResponseParameter)

	// End the exchange that collects unmatched responses, so that it does not also receive this new request's responses.
	if x := p.lanes.oldest(id); x != nil && x.hasNoRequest {
		p.lanes.end(x, Finished)
	}

	m = addGRPCPrefix(m)
	x, err := p.lanes.start(id, &m)
	if err != nil {
		return err
	}
	x.modelHash = modelHash
	x.hasDefinedEnd = hasDefinedEnd
	return nil
}

func (p *streamInferPairer) onResponse(m Message) error {
	response := tensor.ParseStreamResponse(m.Data)
	isError := response.Error != ""
	isLast := isError || response.IsFinal
	if err := p.observeOrder(response); err != nil {
		return err
	}

	x, err := p.findExchange(response)
	if err != nil {
		return err
	}
	if m.Omission == Truncated {
		p.lanes.end(x, Interrupted)
		return nil
	}
	if !x.isAnswered {
		p.relieveMemory(x.lane)
	}
	p.lanes.respond(x, addGRPCPrefix(m))
	if !isLast {
		return nil
	}

	switch {
	case !response.MayContinue:
		x.lane.unpairedRequests = max(x.lane.unpairedRequests-1, 0)
	case x.lane.key == "" && !x.hasNoRequest:
		x.lane.unpairedRequests++ // What follows the error must not go to the next request.
	}
	if isError {
		p.lanes.end(x, Failed)
	} else {
		p.lanes.end(x, Finished)
	}
	return nil
}

// observeOrder infers from a response whether its model answers requests in order. It ignores an error that ends a
// request, because ordered and unordered ("decoupled") Triton models both send those.
func (p *streamInferPairer) observeOrder(response tensor.StreamResponse) error {
	if response.Error != "" && !response.MayContinue {
		return nil
	}
	modelHash := hash(response.Model)
	order := p.orders[modelHash]
	if order == orderUnknown && !p.memory.add(orderEntryBytes) {
		return ErrMemoryLimit
	}
	switch {
	case !response.IsFinal || !response.HasTensors():
		p.orders[modelHash] = orderArbitrary
	case order == orderUnknown:
		p.orders[modelHash] = orderOfRequests
	}
	return nil
}

// findExchange returns the exchange of a response. If several requests could match, it ends their exchanges, and
// returns an exchange without a request.
func (p *streamInferPairer) findExchange(response tensor.StreamResponse) (*openExchange, error) {
	l := p.lanes.byKey[response.ID]
	if l == nil && len(p.lanes.byKey) == 1 {
		// Try the requests without an ID, because MLServer generates an ID for their responses.
		l = p.lanes.byKey[""]
	}
	if l == nil {
		return p.lanes.start(response.ID, nil)
	}
	if x := p.pair(l, response); x != nil {
		return x, nil
	}

	for len(l.open) > 0 {
		l.unpairedRequests++
		p.lanes.end(l.open[0], Unpaired)
	}
	return p.lanes.start(l.key, nil)
}

// pair returns the open exchange in l that a response belongs to, or nil if there is none or the match is ambiguous.
func (p *streamInferPairer) pair(l *lane, response tensor.StreamResponse) *openExchange {
	if len(l.open) == 1 && (l.unpairedRequests == 0 || l.open[0].hasNoRequest) {
		return l.open[0]
	}
	if l.unpairedRequests > 0 {
		return nil
	}

	modelHash := hash(response.Model)
	isRejection := response.Error != "" && response.Model == ""
	isCandidate := func(x *openExchange) bool {
		mayBeRejected := isRejection && !x.isAnswered
		return mayBeRejected || x.modelHash == modelHash
	}
	i := slices.IndexFunc(l.open, isCandidate)
	if i < 0 {
		return nil
	}
	mayBeOvertaken := p.orders[l.open[i].modelHash] != orderOfRequests
	if mayBeOvertaken && slices.ContainsFunc(l.open[i+1:], isCandidate) {
		return nil
	}
	return l.open[i]
}

// relieveMemory frees memory when it is low, by ending the longest-idle exchanges whose end the server may never
// signal. It leaves the exchanges in current open. It runs once per response and ends up to two exchanges, so that
// memory use shrinks.
func (p *streamInferPairer) relieveMemory(current *lane) {
	for range 2 {
		oldest := p.lanes.endless.Front()
		if oldest == nil || !p.observer.IsMemoryShort() {
			return
		}
		x := oldest.Value.(*openExchange)
		if x.lane == current {
			return
		}
		if x.lane.key == "" && !x.hasNoRequest {
			x.lane.unpairedRequests++ // A late response must not go to the next request.
		}
		p.lanes.end(x, Finished)
	}
}
