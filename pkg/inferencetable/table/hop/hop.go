/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package hop links the rows that one request leaves on its way through a gateway, a transformer and a model. [Link]
// decides, and [Finder] reads the rows that it needs. No link is stored.
package hop

import (
	"cmp"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// maxSkew is how far the clocks of two services may differ. A larger value would link more unrelated rows, such as a
// gateway's cache hits, which repeat an earlier response ID.
const maxSkew = time.Second

const (
	// MinUniqueIDBytes is the length from which a response ID is taken as unique. Ollama's chatcmpl-417 is shorter.
	MinUniqueIDBytes = 16
	// maxDelay is how long after a request timed out or was abandoned a downstream service can still begin it, as after a
	// cold start. It is Knative's default for max-revision-timeout-seconds.
	maxDelay = 10 * time.Minute
)

// timeoutStatuses are the HTTP statuses with which a gateway stops waiting: Request Timeout, nginx's Client Closed
// Request, and Gateway Timeout.
var timeoutStatuses = []int64{408, 499, 504}

// Origin identifies the service and component that logged a row. The hops of one request have different origins.
type Origin struct {
	Namespace, Service, Component string
}

// NewOrigin returns the origin of a row.
func NewOrigin(x *table.Exchange) Origin {
	return Origin{Namespace: x.Namespace, Service: x.Service, Component: x.Component}
}

// Name returns SERVICE/COMPONENT, or the service of an origin without a component.
func (o Origin) Name() string {
	if o.Component == "" {
		return o.Service
	}
	return o.Service + "/" + o.Component
}

// restrict narrows a filter to the origin. An empty field is not restricted.
func (o Origin) restrict(filter table.Filter) table.Filter {
	return filter.With("namespace", o.Namespace).With("service", o.Service).With("component", o.Component)
}

func compareOrigins(a, b Origin) int {
	return cmp.Or(cmp.Compare(a.Name(), b.Name()), cmp.Compare(a.Namespace, b.Namespace))
}

// Ref identifies a row. A key alone does not, because a client of KServe's logger can choose the correlation ID.
type Ref struct {
	Origin Origin
	Key    table.Key
}

// NewRef returns the identity of a row.
func NewRef(x *table.Exchange) Ref {
	return Ref{Origin: NewOrigin(x), Key: x.Key()}
}

// Chain holds the rows that one client request produced, such as at a gateway and at a model.
type Chain struct {
	// Hops lists the row and all rows linked to it, directly or through another hop, from the outermost to the innermost.
	Hops []*table.Exchange
	// Index is the position of the row itself in Hops.
	Index int
	// Candidates could be hops too, but are not linked because the match is ambiguous. The oldest is first.
	Candidates []*table.Exchange
}

// Outer returns the rows that upstream services, such as a gateway, logged for the request, the outermost first.
func (c Chain) Outer() []*table.Exchange {
	return c.Hops[:c.Index]
}

// Inner returns the rows that downstream services, such as a model, logged for the request, the innermost last.
func (c Chain) Inner() []*table.Exchange {
	return c.Hops[c.Index+1:]
}

// Has reports whether a row is one of the hops.
func (c Chain) Has(x *table.Exchange) bool {
	return Contains(c.Hops, x)
}

// Link returns the rows that were logged for the same request as x. fitting maps each row to the rows that [Fit] it.
// Clients can reuse IDs, so two rows are linked only if each is the other's sole candidate from its service component.
// A row without an entry in fitting is linked to nothing.
func Link(x *table.Exchange, fitting map[Ref][]*table.Exchange) Chain {
	chain := Chain{Hops: []*table.Exchange{x}}
	for i := 0; i < len(chain.Hops); i++ {
		known := chain.Hops[i]
		others := plausibleFits(known, fitting)
		for _, other := range others {
			isLinked := countOrigin(others, other) == 1 && countOrigin(plausibleFits(other, fitting), known) == 1
			switch {
			case chain.Has(other):
			case isLinked:
				chain.Hops = append(chain.Hops, other)
			case !Contains(chain.Candidates, other):
				chain.Candidates = append(chain.Candidates, other)
			}
		}
	}

	chain.Candidates = slices.DeleteFunc(chain.Candidates, chain.Has)
	slices.SortFunc(chain.Candidates, compareKeys)
	// Sort by key first, so that the order does not depend on the hop from which the search began.
	slices.SortFunc(chain.Hops, compareKeys)
	slices.SortStableFunc(chain.Hops, compareDepth)
	chain.Index = slices.Index(chain.Hops, x)
	return chain
}

// plausibleFits returns the candidate hops of x, except rows of another attempt. For example, a client gives up and
// retries with the same ID. The model's second row fits both rows of the gateway, but is nested only in the second.
func plausibleFits(x *table.Exchange, fitting map[Ref][]*table.Exchange) []*table.Exchange {
	return slices.DeleteFunc(slices.Clone(fitting[NewRef(x)]), func(other *table.Exchange) bool {
		earlier, later := x, other
		if outlives(x, other) {
			earlier, later = other, x
		}
		return !isNested(x, other) && slices.ContainsFunc(fitting[NewRef(later)], func(attempt *table.Exchange) bool {
			return NewOrigin(attempt) == NewOrigin(earlier) && isNested(attempt, later)
		})
	})
}

// Fit reports whether two rows can belong to the same request. They must share an ID and come from different service
// components. One's time span must enclose the other's, within [maxSkew], unless the earlier request timed out or was
// abandoned. A row without a duration counts as an instant.
func Fit(a, b *table.Exchange) bool {
	sharesID := sharesRequestID(a, b) || isSameResponse(a, b)
	return sharesID && NewOrigin(a) != NewOrigin(b) && (isNested(a, b) || outlives(a, b) || outlives(b, a))
}

func sharesRequestID(a, b *table.Exchange) bool {
	isRequestID := func(id string) bool { return id != "" && (id == b.RequestID || id == b.ClientRequestID) }
	return isRequestID(a.RequestID) || isRequestID(a.ClientRequestID)
}

// isSameResponse reports whether two rows share a response ID. A short ID also requires known, equal token counts.
func isSameResponse(a, b *table.Exchange) bool {
	hasEqualCounts := a.HasTokenCounts() && hasSameTokens(a, b)
	isTrusted := len(a.ResponseID) >= MinUniqueIDBytes || hasEqualCounts
	return a.ResponseID != "" && a.ResponseID == b.ResponseID && isTrusted
}

func hasSameTokens(a, b *table.Exchange) bool {
	isEqual := func(m, n *int64) bool { return m == n || (m != nil && n != nil && *m == *n) }
	return isEqual(a.InputTokens, b.InputTokens) && isEqual(a.OutputTokens, b.OutputTokens)
}

// isCutShort reports whether a downstream service may have kept working after x ended: x's response is pending or lost,
// or x ended in a timeout or a disconnect. A disconnect shows as a failure without an HTTP error status.
func isCutShort(x *table.Exchange) bool {
	const minErrorStatus = 400
	if x.Failed == nil {
		return true
	}
	return *x.Failed && (x.Status < minErrorStatus || slices.Contains(timeoutStatuses, x.Status))
}

// outlives reports whether inner can be a downstream request that went on after outer timed out or was abandoned.
func outlives(inner, outer *table.Exchange) bool {
	return isCutShort(outer) && inner.Time > outer.Time && !inner.Time.Time().After(latestInnerStart(outer))
}

func latestInnerStart(x *table.Exchange) time.Time {
	if isCutShort(x) {
		return endTime(x).Add(maxDelay)
	}
	return endTime(x).Add(maxSkew)
}

func isNested(a, b *table.Exchange) bool {
	return encloses(a, b) || encloses(b, a)
}

func encloses(outer, inner *table.Exchange) bool {
	beginsInside := !inner.Time.Time().Before(outer.Time.Time().Add(-maxSkew))
	return beginsInside && !endTime(inner).After(endTime(outer).Add(maxSkew))
}

func endTime(x *table.Exchange) time.Time {
	if x.DurationMS == nil {
		return x.Time.Time()
	}
	return x.Time.Time().Add(time.Duration(min(*x.DurationMS, maxDuration.Milliseconds())) * time.Millisecond)
}

// compareDepth orders two rows of one request so that the calling service comes first. A transformer precedes its
// predictor, and a request that timed out or was abandoned precedes one that outlived it. Otherwise the row with the
// longer duration comes first, and the result is 0 if either duration is unknown.
func compareDepth(a, b *table.Exchange) int {
	switch {
	case isUpstreamTransformer(a, b):
		return -1
	case isUpstreamTransformer(b, a):
		return 1
	case outlives(b, a):
		return -1
	case outlives(a, b):
		return 1
	case a.DurationMS == nil || b.DurationMS == nil:
		return 0
	default:
		return cmp.Compare(*b.DurationMS, *a.DurationMS)
	}
}

func isUpstreamTransformer(a, b *table.Exchange) bool {
	isSameService := a.Namespace == b.Namespace && a.Service == b.Service
	return isSameService && a.Component == "transformer" && b.Component == "predictor"
}

func compareKeys(a, b *table.Exchange) int {
	return a.Key().Compare(b.Key())
}

// Contains reports whether one of rows has the [Ref] of x.
func Contains(rows []*table.Exchange, x *table.Exchange) bool {
	return slices.ContainsFunc(rows, func(row *table.Exchange) bool { return NewRef(row) == NewRef(x) })
}

func countOrigin(rows []*table.Exchange, x *table.Exchange) int {
	count := 0
	for _, row := range rows {
		if NewOrigin(row) == NewOrigin(x) {
			count++
		}
	}
	return count
}
