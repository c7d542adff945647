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
	// WriteRow gets each row whole, with its current scores. WriteScore gets the score versions that no such row has.
	WriteRow   func(table.Hit) error
	WriteScore func(table.Score) error
	// Exchanges and Scores count what was written, in the units of a [Result].
	Exchanges, Scores int

	// written counts the rows and the score versions of one table by their digests.
	written map[table.Digest]int
}

// Copy writes all that an erasure by filter would delete now, by walking as the erasure does. It sends only reads, and
// fails if a file is unreadable. It holds one body at a time, and a digest of each row and score.
func (t Table) Copy(ctx context.Context, filter table.Filter, out *Copy) error {
	w, err := newWalker(t, Request{Filter: filter})
	if err != nil {
		return err
	}
	w.isPreview, w.listsLinks, w.copy = true, false, out
	out.written = make(map[table.Digest]int)

	// The rows come before the scores that the filter names, so that none is written twice.
	query := table.SearchQuery{Query: table.Query{Filter: filter, WithScores: true}, IncludeResent: true}
	err = w.writeRows(t.Querier.Search(ctx, query), func(*table.Exchange) bool { return true })
	if err == nil {
		err = w.walk(ctx)
	}
	if err == nil {
		err = w.eraseNamedScores(ctx)
	}
	if err == nil {
		err = w.eraseScores(ctx, nil)
	}
	if err == nil && len(w.unreadable) > 0 {
		return w.unreadable[0]
	}
	return err
}

// startRead returns a function that reports whether the next result of one read is not written yet, and marks it as
// written. Several reads and servers return the same result, but twins within one read are both stored.
func (c *Copy) startRead() (isNew func(table.Digest) bool) {
	seen := make(map[table.Digest]int)
	return func(id table.Digest) bool {
		if seen[id]++; seen[id] <= c.written[id] {
			return false
		}
		c.written[id]++
		return true
	}
}

// copyTargets writes the targets of [Server.EraseScores] that are rows, and their scores, unless they are written.
func (w *walker) copyTargets(ctx context.Context, targets []*table.Exchange) error {
	isDone := func(x *table.Exchange) bool { return x.ScoreName != "" || w.copy.written[w.digestRow(x)] > 0 }
	// The merged table has the scores of all servers, but only one of two halves that have the same key.
	queriers := []table.Querier{w.Querier}
	for _, server := range w.Servers {
		queriers = append(queriers, server)
	}
	for _, querier := range queriers {
		rows := slices.DeleteFunc(slices.Clone(targets), isDone)
		if len(rows) == 0 {
			break
		}
		set := split.NewSet(w.TeamBy, rows)
		found := querier.Select(ctx, table.Query{Filter: set.Filter(), WithScores: true})
		if err := w.writeRows(table.Hits(found), set.Contains); err != nil {
			return err
		}
	}
	return w.copyScores(ctx, targets)
}

func (w *walker) writeRows(hits iter.Seq2[table.Hit, error], isWanted func(*table.Exchange) bool) error {
	isNew := w.copy.startRead()
	for hit, err := range hits {
		if err != nil {
			return err
		}
		if !isWanted(hit.Exchange) || !isNew(w.digestRow(hit.Exchange)) {
			continue
		}
		if err := w.copy.WriteRow(hit); err != nil {
			return err
		}
		w.copy.Exchanges++
		for _, score := range hit.Exchange.Scores {
			if id := digestScore(hit.Exchange, score); w.copy.written[id] == 0 {
				w.copy.written[id]++
				w.copy.Scores++
			}
		}
	}
	return nil
}

func (w *walker) copyScores(ctx context.Context, targets []*table.Exchange) error {
	for _, server := range w.Servers {
		isNew := w.copy.startRead()
		for row, err := range server.ReadScores(ctx, w.request.Filter, trimTargets(targets)) {
			if err != nil {
				return err
			}
			if score, _ := scoring.ParseRow(row); isNew(digestScore(row, score)) {
				if err := w.copy.WriteScore(score); err != nil {
					return err
				}
				w.copy.Scores++
			}
		}
	}
	return nil
}

func (w *walker) digestRow(x *table.Exchange) table.Digest {
	place := fmt.Sprint(x.Tenant(w.TeamBy), split.IsRequest(x))
	return table.NewDigest(place, x.Service, x.Component, x.AgentInstance, x.Key().String())
}

func digestScore(x *table.Exchange, s table.Score) table.Digest {
	version := fmt.Sprint(s.Time.UnixMicro())
	if s.Value != nil {
		version += fmt.Sprint(" ", *s.Value)
	}
	return table.NewDigest(x.Namespace, x.Key().String(), s.Name, s.ID, version, s.Label, s.Explanation)
}
