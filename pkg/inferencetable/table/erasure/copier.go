/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package erasure

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/split"
)

// Copy receives what an erasure would delete.
type Copy struct {
	// WriteRow receives each complete row with its current scores. WriteScore receives all other versions of scores.
	WriteRow   func(table.Hit) error
	WriteScore func(table.Score) error
	// Exchanges and Scores count what was written, in the units of a [Result].
	Exchanges, Scores int
}

// copier is the [handler] of a copy. It reads the complete rows and scores, and writes each of them once.
type copier struct {
	*criteria
	out *Copy
	// skipsScores is true if the table has never stored a score. handleScores asks the servers even then, so that the copy
	// fails if one is too old to return scores.
	skipsScores bool
	// written counts the rows and the score versions by their digests.
	written map[table.Digest]int
}

func newCopier(c *criteria, out *Copy) *copier {
	return &copier{criteria: c, out: out, written: make(map[table.Digest]int)}
}

// writeMatches writes the matching rows, with the snippets of the filter's text, from a single query. That is faster than
// reading them by their IDs in handleRows, which then skips them. If they fit into one batch and the filter has no
// text, it returns their short columns, so that the selector need not read them again. Otherwise it returns nil.
func (c *copier) writeMatches(ctx context.Context) ([]*table.Exchange, error) {
	var matches []*table.Exchange
	var size batchSize
	query := table.SearchQuery{Query: table.Query{Filter: c.filter, WithScores: true}, IncludeResent: true}
	err := c.writeRows(c.Querier.Search(ctx, query), func(x *table.Exchange) bool {
		if !size.isFull() {
			short := table.ShortColumns.Apply(x)
			short.Scores = nil
			matches = append(matches, short)
			size.add(short)
		}
		return true
	})
	// A search for words reads each row twice, and omits one whose key or conversation a join has changed in between. The
	// selector must then find that row.
	if err != nil || size.isFull() || c.filter.HasWords() {
		return nil, err
	}
	return matches, nil
}

// The copier has already received the halves and the linked rows in handleRows.
func (*copier) handleHalves(context.Context, []*table.Exchange) error { return nil }
func (*copier) handleLinked(context.Context, []*table.Exchange) error { return nil }

func (c *copier) handleScores(ctx context.Context, scores []scoring.Version) error {
	return c.writeScores(ctx, scoring.Targets{Scores: scores})
}

// startRead returns a function that reports whether the next result of one read is not written yet, and marks it as
// written. Several reads and servers return the same result, but twins within one read are both stored.
func (c *copier) startRead() (isNew func(table.Digest) bool) {
	seen := make(map[table.Digest]int)
	return func(id table.Digest) bool {
		if seen[id]++; seen[id] <= c.written[id] {
			return false
		}
		c.written[id]++
		return true
	}
}

// handleRows writes the rows and their scores, except for those that are already written.
func (c *copier) handleRows(ctx context.Context, selected []*table.Exchange) error {
	isDone := func(x *table.Exchange) bool { return c.written[c.digestRow(x)] > 0 }
	// The merged table has the scores of all servers, but only one of two halves that have the same key.
	queriers := []table.Querier{c.Querier}
	for _, server := range c.Servers {
		queriers = append(queriers, server)
	}
	for _, querier := range queriers {
		rows := slices.DeleteFunc(slices.Clone(selected), isDone)
		if len(rows) == 0 {
			break
		}
		set := split.NewSet(c.TeamBy, rows)
		found := querier.Select(ctx, table.Query{Filter: set.Filter(), WithScores: true})
		if err := c.writeRows(table.Hits(found), set.Contains); err != nil {
			return err
		}
	}
	if c.skipsScores {
		return nil
	}
	return c.writeScores(ctx, scoring.Targets{Exchanges: selected})
}

func (c *copier) writeRows(hits iter.Seq2[table.Hit, error], isWanted func(*table.Exchange) bool) error {
	isNew := c.startRead()
	for hit, err := range hits {
		if err != nil {
			return err
		}
		if !isWanted(hit.Exchange) || !isNew(c.digestRow(hit.Exchange)) {
			continue
		}
		if err := c.out.WriteRow(hit); err != nil {
			return err
		}
		c.out.Exchanges++
		for _, score := range hit.Exchange.Scores {
			if id := digestScore(hit.Exchange.Namespace, hit.Exchange.Key(), score); c.written[id] == 0 {
				c.written[id]++
				c.out.Scores++
			}
		}
	}
	return nil
}

func (c *copier) writeScores(ctx context.Context, targets scoring.Targets) error {
	for _, server := range c.Servers {
		isNew := c.startRead()
		for version, err := range server.ReadScores(ctx, c.filter, targets) {
			if err != nil {
				return err
			}
			if score := version.Score(); isNew(digestScore(version.Namespace(), version.Key(), score)) {
				if err := c.out.WriteScore(score); err != nil {
					return err
				}
				c.out.Scores++
			}
		}
	}
	return nil
}

func (c *copier) digestRow(x *table.Exchange) table.Digest {
	place := fmt.Sprint(x.Tenant(c.TeamBy), split.IsRequest(x))
	return table.NewDigest(place, x.Service, x.Component, x.AgentInstance, x.Key().String())
}

func digestScore(namespace string, exchange table.Key, s table.Score) table.Digest {
	version := fmt.Sprint(s.Time.UnixMicro())
	if s.Value != nil {
		version += fmt.Sprint(" ", *s.Value)
	}
	return table.NewDigest(namespace, exchange.String(), s.Name, s.ID, version, s.Label, s.Explanation)
}
