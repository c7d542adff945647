/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/groupby"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

// DefaultTrinoMinBytes is the default of [Options.TrinoMinBytes]. It is about 80 million short chats, the size from
// which Trino pays off according to docs/table/scale-out.md.
const DefaultTrinoMinBytes = 40 << 30

// Trino answers queries over tables of an [objstore.Catalog], as [table.Querier] does over their rows. exchanges and
// scores list the identifiers of those tables.
type Trino interface {
	Aggregate(ctx context.Context, query table.AggregateQuery, exchanges, scores [][]string) (table.Aggregation, error)
	MetadataKeys(ctx context.Context, filter table.Filter, exchanges, scores [][]string) ([]string, error)
}

// router sends each query to the engine that its filter names. After an error, it does not try the other engine.
type router struct {
	// Querier is the embedded engine, which runs queries in this process instead of on Trino.
	table.Querier
	options                   *Options
	exchangeFiles, scoreFiles *fileStore
	servers                   *serverTracker

	queries, failures atomic.Uint64
}

// Aggregate implements [table.Querier].
func (r *router) Aggregate(ctx context.Context, query table.AggregateQuery) (table.Aggregation, error) {
	query.Filter.TeamBy = r.options.TeamBy
	engine, err := r.chooseEngine(ctx, query.Filter)
	if err != nil {
		return table.Aggregation{}, err
	}
	if engine == table.EngineEmbedded {
		return r.Querier.Aggregate(ctx, query)
	}
	if _, err := groupby.NewAggregator(query); err != nil {
		return table.Aggregation{}, err
	}
	var result table.Aggregation
	completeUntil, err := r.askTrino(ctx, query.Filter, query.HasScores(), func(exchanges, scores [][]string) (err error) {
		result, err = r.options.Trino.Aggregate(ctx, query, exchanges, scores)
		return err
	})
	if err != nil {
		return table.Aggregation{}, err
	}
	result.Engine, result.CompleteUntil = engine, completeUntil
	return result, nil
}

// MetadataKeys implements [table.Querier].
func (r *router) MetadataKeys(ctx context.Context, filter table.Filter) (keys []string, err error) {
	filter.TeamBy = r.options.TeamBy
	engine, err := r.chooseEngine(ctx, filter)
	if err != nil {
		return nil, err
	}
	if engine == table.EngineEmbedded {
		return r.Querier.MetadataKeys(ctx, filter)
	}
	_, err = r.askTrino(ctx, filter, false, func(exchanges, scores [][]string) (err error) {
		keys, err = r.options.Trino.MetadataKeys(ctx, filter, exchanges, scores)
		return err
	})
	return keys, err
}

// chooseEngine is like [table.ChooseEngine], but refuses [table.EngineTrino] if Trino is not configured.
func (r *router) chooseEngine(ctx context.Context, filter table.Filter) (table.Engine, error) {
	if filter.Engine == table.EngineTrino && r.options.Trino == nil {
		return 0, table.ErrNoTrino
	}
	return table.ChooseEngine(ctx, r, filter)
}

// PreferredEngine implements [table.Querier]. Trino answers if the files are large, and the filter searches no words.
func (r *router) PreferredEngine(ctx context.Context, filter table.Filter) (table.Engine, error) {
	if r.options.Trino == nil || filter.ReadsTexts() {
		return table.EngineEmbedded, nil
	}
	filter.TeamBy = r.options.TeamBy
	_, bytes, err := r.findTables(ctx, r.exchangeFiles, filter)
	if bytes < r.options.TrinoMinBytes {
		return table.EngineEmbedded, err
	}
	return table.EngineTrino, err
}

// askTrino calls ask with the tables that a filter concerns, and returns the time up to which the tables are complete.
func (r *router) askTrino(
	ctx context.Context, filter table.Filter, readsScores bool, ask func(exchanges, scores [][]string) error,
) (completeUntil table.Timestamp, err error) {
	matcher, err := rowfilter.Compile(filter)
	if err != nil {
		return 0, err
	}
	filter.Engine = table.EngineAuto
	if err := table.CheckNegations(ctx, r, filter); err != nil {
		return 0, err
	}

	r.queries.Add(1)
	defer func() {
		if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
			r.failures.Add(1)
		}
	}()
	// Read the servers' flush watermarks before listing files, so that the listings include every older row.
	if completeUntil, err = r.servers.checkCatalog(ctx, matcher.TimeRange()); err != nil {
		return 0, err
	}
	var scores [][]string
	if conditions := filter.ScoreConditions(); readsScores || len(conditions) > 0 {
		scores, _, err = r.findTables(ctx, r.scoreFiles, filter)
		needsScore := func(c table.Comparison) bool { return c.Operator != table.NotEqual }
		matchesNothing := len(scores) == 0 && slices.ContainsFunc(conditions, needsScore)
		if err != nil || matchesNothing {
			return completeUntil, err
		}
	}
	exchanges, _, err := r.findTables(ctx, r.exchangeFiles, filter)
	if err != nil {
		return 0, err
	}
	return completeUntil, ask(exchanges, scores)
}

// findTables returns the identifiers of the tables whose files may match a filter, and the size of those files.
func (r *router) findTables(
	ctx context.Context, files *fileStore, filter table.Filter,
) (identifiers [][]string, bytes int64, err error) {
	matcher, err := rowfilter.Compile(filter.WithoutScores())
	if err != nil {
		return nil, 0, err
	}
	blocks, err := files.listForQuery(ctx, matcher.TimeRange())
	if err != nil {
		return nil, 0, fmt.Errorf("find the tables of the query: %w", err)
	}
	byName := make(map[string][]string)
	for _, f := range blocks {
		if !f.name.MayMatch(matcher) || f.name.IsOfOtherTeam(filter, r.options.TeamBy) {
			continue
		}
		if identifier := files.bucket.(objstore.Catalog).Identifier(f.object); identifier != nil {
			byName[strings.Join(identifier, ".")] = identifier
			bytes += f.object.Size
		}
	}
	return slices.SortedFunc(maps.Values(byName), slices.Compare), bytes, nil
}
