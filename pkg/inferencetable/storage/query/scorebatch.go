/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package query

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowset"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/scoring"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// storedScoreBytes estimates the memory for joining one score, including strings of up to shortTextBytes.
const storedScoreBytes, shortTextBytes = 768, 64

// scoreBatch joins some exchanges with their scores, one column at a time. A score belongs to the exchange with the same
// time, correlation ID, namespace and team: see [scoring.Row].
type scoreBatch struct {
	// exchanges lists the rows whose scores are wanted, sorted by time. It is never empty.
	exchanges        []timedRow
	withExplanations bool
	// checksTenants is false if the exchanges and the scores are known to be of the same namespace and team.
	checksTenants bool

	// candidates lists the exchanges whose time equals that of a score, in any order and with repetitions.
	candidates []timedRow
	scores     map[table.Key][]*storedScore
}

// storedScore is a version of a score, with the namespace and team of its exchange.
type storedScore struct {
	table.Score
	namespace, teamBy, team string
}

func (b *scoreBatch) period() table.TimeRange {
	return table.TimeRange{Min: b.exchanges[0].time, Max: b.exchanges[len(b.exchanges)-1].time}
}

// read adds the scores in a partition that have the time of one of the exchanges.
func (b *scoreBatch) read(ctx context.Context, partition *Partition, index []timedRow) error {
	var found []timedRow
	for remaining := within(index, b.period()); len(remaining) > 0; {
		instant := table.TimeRange{Min: remaining[0].time, Max: remaining[0].time}
		ties := within(remaining, instant)
		if owners := within(b.exchanges, instant); len(owners) > 0 {
			found = append(found, ties...)
			b.candidates = append(b.candidates, owners...)
		}
		remaining = remaining[len(ties):]
	}
	if len(found) == 0 {
		return nil
	}
	if err := membudget.Reserve(ctx, int64(len(found))*storedScoreBytes); err != nil {
		return err
	}

	found, rows := sortByRow(found)
	scores := make([]storedScore, len(rows))
	scan := func(set rowset.RowSet) error { return b.scan(ctx, set, rows, scores) }
	if err := (reopenedRows{partition, len(index)}).use(ctx, scan); err != nil {
		return err
	}
	if b.scores == nil {
		b.scores = make(map[table.Key][]*storedScore, len(scores))
	}
	for i := range scores {
		if key := (table.Key{Time: found[i].time, CorrelationID: scores[i].Exchange}); scores[i].IsComplete() {
			b.scores[key] = append(b.scores[key], &scores[i])
		}
	}
	return nil
}

// sortByRow sorts a list by row number and removes duplicates. It also returns the row numbers.
func sortByRow(list []timedRow) ([]timedRow, rowset.Selection) {
	slices.SortFunc(list, func(a, b timedRow) int { return cmp.Compare(a.row, b.row) })
	list = slices.Compact(list)
	rows := make(rowset.Selection, len(list))
	for i, entry := range list {
		rows[i] = entry.row
	}
	return list, rows
}

// scan reads each of the given score rows into the corresponding element of scores.
func (b *scoreBatch) scan(ctx context.Context, set rowset.RowSet, rows rowset.Selection, scores []storedScore) error {
	var reserveErr error
	keep := func(text string) string {
		if len(text) > shortTextBytes && reserveErr == nil {
			reserveErr = membudget.Reserve(ctx, int64(len(text)))
		}
		if reserveErr != nil {
			return ""
		}
		return strings.Clone(strutil.ValidUTF8(text))
	}
	visitors := map[*table.Column]func(int, table.Value){
		table.CorrelationIDColumn: func(i int, v table.Value) { scores[i].Exchange = keep(v.Text) },
		scoring.NameColumn:        func(i int, v table.Value) { scores[i].Name = keep(v.Text) },
		scoring.ValueColumn:       func(i int, v table.Value) { scores[i].Value = scoring.StoredValue(v.Float()) },
		scoring.LabelColumn:       func(i int, v table.Value) { scores[i].Label = keep(v.Text) },
		scoring.IDColumn:          func(i int, v table.Value) { scores[i].ID = keep(v.Text) },
		scoring.SourceColumn:      func(i int, v table.Value) { scores[i].Source = table.ScoreSource(keep(v.Text)) },
		scoring.TimeColumn:        func(i int, v table.Value) { scores[i].Time = table.Timestamp(v.Int).Time() },
	}
	if b.checksTenants {
		visitors[table.MetadataColumn] = func(i int, v table.Value) {
			scores[i].teamBy, scores[i].team = keep(v.Key), keep(v.Text)
		}
		visitors[table.NamespaceColumn] = func(i int, v table.Value) { scores[i].namespace = keep(v.Text) }
	}
	if b.withExplanations {
		visitors[scoring.ExplanationColumn] = func(i int, v table.Value) { scores[i].Explanation = keep(v.Text) }
	}
	for column, visit := range visitors {
		if err := rowset.ScanIndexed(ctx, set, column, rows, visit); err != nil {
			return err
		}
	}
	return reserveErr
}

// match calls visit with the current scores of each exchange that has any, in the order of the rows.
func (b *scoreBatch) match(ctx context.Context, set rowset.RowSet, visit func(row int, scores []table.Score)) error {
	candidates, rows := sortByRow(b.candidates)
	matches := make([][]*storedScore, len(rows))
	err := rowset.ScanIndexed(ctx, set, table.CorrelationIDColumn, rows, func(i int, v table.Value) {
		matches[i] = b.scores[table.Key{Time: candidates[i].time, CorrelationID: v.Text}]
	})
	if err == nil && b.checksTenants {
		err = dropOtherTenants(ctx, set, rows, matches)
	}
	if err != nil {
		return err
	}
	for i, row := range rows {
		var versions []table.Score
		for _, stored := range matches[i] {
			versions = append(versions, stored.Score)
		}
		if len(versions) > 0 {
			visit(row, scoring.Current(versions))
		}
	}
	return nil
}

// dropOtherTenants removes from each exchange's list of scores those of another namespace or team.
func dropOtherTenants(ctx context.Context, set rowset.RowSet, rows rowset.Selection, matches [][]*storedScore) error {
	owners := make([]struct {
		namespace string
		teams     map[string]string
	}, len(rows))
	err := rowset.ScanIndexed(ctx, set, table.NamespaceColumn, rows, func(i int, v table.Value) {
		owners[i].namespace = strings.Clone(v.Text)
	})
	if err != nil {
		return err
	}
	err = rowset.ScanIndexed(ctx, set, table.MetadataColumn, rows, func(i int, v table.Value) {
		if slices.ContainsFunc(matches[i], func(s *storedScore) bool { return s.teamBy == v.Key }) {
			if owners[i].teams == nil {
				owners[i].teams = make(map[string]string)
			}
			owners[i].teams[strings.Clone(v.Key)] = strings.Clone(v.Text)
		}
	})
	for i, owner := range owners {
		matches[i] = slices.DeleteFunc(slices.Clone(matches[i]), func(s *storedScore) bool {
			return s.namespace != owner.namespace || s.team != owner.teams[s.teamBy]
		})
	}
	return err
}
