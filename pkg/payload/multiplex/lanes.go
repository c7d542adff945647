/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package multiplex

import (
	"container/list"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
)

const (
	// The estimated sizes in memory of an openExchange, and of a lane without its key.
	openExchangeBytes = 192
	laneBytes         = 192
)

var hashSeed = maphash.MakeSeed()

// hash reduces a name of any length to a fixed size for comparisons. It returns 0 for an empty name.
func hash(name string) uint64 {
	if name == "" {
		return 0
	}
	return maphash.String(hashSeed, name)
}

type openExchange struct {
	Exchange
	lane *lane
	// hasNoRequest is true for responses that belong to no known request.
	hasNoRequest bool
	isAnswered   bool
	// hasDefinedEnd is true if the server is certain to say when the response has ended.
	hasDefinedEnd bool
	// These hashes match responses to the exchange: by model for ModelStreamInfer, by ID for the Responses API.
	modelHash, responseIDHash uint64
	// endless is the exchange's entry in the list of exchanges whose end may never be signaled (laneSet.endless), or nil.
	endless *list.Element
}

// lane is a queue of the open exchanges that share a key (a stream ID or a request ID), oldest first.
type lane struct {
	key  string
	open []*openExchange
	// unpairedRequests counts requests whose exchanges have ended, but which the server may still be answering.
	unpairedRequests int
}

// laneSet tracks a connection's open exchanges, grouped into lanes.
type laneSet struct {
	observer Observer
	memory   *memoryAccount
	// byKey maps a stream or request ID to its lane. A lane without open exchanges or unpaired requests is deleted.
	byKey map[string]*lane
	// endless lists the exchanges that have begun to receive a response, but whose end the server may never signal. The
	// exchange that has been idle the longest comes first.
	endless list.List
}

func newLaneSet(observer Observer, memory *memoryAccount) *laneSet {
	return &laneSet{observer: observer, memory: memory, byKey: map[string]*lane{}}
}

// oldest returns the oldest open exchange with a key, or nil.
func (s *laneSet) oldest(key string) *openExchange {
	if l := s.byKey[key]; l != nil && len(l.open) > 0 {
		return l.open[0]
	}
	return nil
}

// start begins an exchange at the end of a lane. request may be nil.
func (s *laneSet) start(key string, request *Message) (*openExchange, error) {
	l := s.byKey[key]
	if l == nil {
		if !s.memory.add(laneBytes + len(key)) {
			return nil, ErrMemoryLimit
		}
		l = &lane{key: strings.Clone(key)}
		s.byKey[l.key] = l
	}
	if !s.memory.add(openExchangeBytes) {
		return nil, ErrMemoryLimit
	}

	x := &openExchange{Exchange: s.observer.StartExchange(request), lane: l, hasNoRequest: request == nil}
	l.open = append(l.open, x)
	return x, nil
}

func (s *laneSet) respond(x *openExchange, part Message) {
	x.isAnswered = true
	switch {
	case x.endless != nil:
		s.endless.MoveToBack(x.endless)
	case !x.hasDefinedEnd:
		x.endless = s.endless.PushBack(x)
	}
	x.Respond(part)
}

func (s *laneSet) end(x *openExchange, outcome Outcome) {
	l := x.lane
	if i := slices.Index(l.open, x); i > 0 {
		l.open = slices.Delete(l.open, i, i+1)
	} else {
		l.open[0] = nil // The usual case takes constant time.
		l.open = l.open[1:]
	}
	if len(l.open) == 0 && l.unpairedRequests == 0 {
		delete(s.byKey, l.key)
		s.memory.release(laneBytes + len(l.key))
	}
	if x.endless != nil {
		s.endless.Remove(x.endless)
	}
	s.memory.release(openExchangeBytes)
	x.End(outcome)
}

func (s *laneSet) endAll(outcome func(*openExchange) Outcome) {
	for _, key := range slices.Sorted(maps.Keys(s.byKey)) {
		for x := s.oldest(key); x != nil; x = s.oldest(key) {
			s.end(x, outcome(x))
		}
	}
}
