/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
)

const (
	// DefaultGroups is the default of [AggregateQuery.Limit].
	DefaultGroups = 10_000
	// MaxGroups is the highest [AggregateQuery.Limit].
	MaxGroups = 50_000

	// MaxGroupFields bounds [AggregateQuery.GroupBy].
	MaxGroupFields = 9
	// MissingTokens can be summed like a column. It is 1 for a generation that the model did not reject, and that has no
	// final token counts. Otherwise it is NULL:
	//
	//	inference_status = 'interrupted'
	//	OR inference_status <> 'auxiliary' AND NOT coalesce(input_tokens > 0 OR output_tokens > 0, false)
	//
	// It is 0 instead of 1 for a finished request to an [AudioPath]. So only [Sum.Count] includes those requests.
	MissingTokens = "missing_tokens"
)

// AggregateQuery is the argument of [Querier.Aggregate], and corresponds to one GROUP BY in SQL. The zero value counts
// all exchanges.
type AggregateQuery struct {
	Filter Filter
	// GroupBy names up to 9 [Field]s, other than id.
	GroupBy []string
	// Step, if set, also groups the exchanges into time intervals. The filter must then set Since and Until, at most
	// 10,000 steps apart. The first and last intervals can extend beyond that period, but count only exchanges in it.
	Step Step
	// TimeZone is the IANA name of the zone in which steps begin, such as Europe/Berlin. Empty means UTC.
	TimeZone string
	// Sums and Histograms name the integer or boolean columns to sum (at most 16) and to build histograms of (at most
	// 4). True counts as 1, and a negative value as 0. Sums also accepts [MissingTokens] and score.NAME. A score's
	// total can be negative, and is in units of [ScoreScale].
	Sums, Histograms []string
	// IsWeighted counts each exchange as often as its sampled_rate says, and at least once.
	IsWeighted bool
	// Limit bounds the number of groups, and the rest go to [Aggregation.Others]. Zero means [DefaultGroups]. Long values
	// count as one extra group per 256 bytes, including 2 bytes of overhead for each value.
	Limit int
	// CountsUnsearched counts other exchanges than the matches: those that meet [Filter.WithoutTexts], and lack one of the
	// [Filter.SearchedBodies]. The filter must search a text, and the query cannot group, sum or weight.
	CountsUnsearched bool
	// ChecksIDs asks for [Aggregation.HasUnsharedIDs] instead of groups. The query cannot group, sum, weight or count.
	ChecksIDs bool
}

const maxSums, maxHistograms = 16, 4

// Validate checks the limit and the names. The rest is left to [Filter.Validate] and [AggregateQuery.Steps]. The error
// matches [ErrInvalid].
func (q AggregateQuery) Validate() error {
	if q.Limit < 0 || q.Limit > MaxGroups {
		return Invalidf("invalid limit %d: must be at most %d groups", q.Limit, MaxGroups)
	}
	if len(q.GroupBy) > MaxGroupFields || len(q.Sums) > maxSums || len(q.Histograms) > maxHistograms {
		return Invalidf("too many names: use at most %d fields to group by, %d sums and %d histograms",
			MaxGroupFields, maxSums, maxHistograms)
	}
	isPlainCount := len(q.GroupBy)+len(q.Sums)+len(q.Histograms) == 0 && q.Step == "" && !q.IsWeighted
	if q.CountsUnsearched && (!isPlainCount || !q.Filter.ReadsTexts()) {
		return Invalidf("cannot count the unsearched requests: search for a text, and do not group, sum or weight")
	}
	if q.ChecksIDs && (!isPlainCount || q.CountsUnsearched) {
		return Invalidf("cannot check the IDs: do not group, sum, weight or count the unsearched requests")
	}
	for _, name := range q.GroupBy {
		if err := checkGroupField(name); err != nil {
			return err
		}
	}
	for _, name := range slices.Concat(q.GroupBy, q.Sums) {
		if err := checkScoreName(name); err != nil {
			return err
		}
	}
	for _, name := range slices.Concat(slices.DeleteFunc(slices.Clone(q.Sums), IsScore), q.Histograms) {
		if !slices.Contains(measureNames, name) {
			return Invalidf("cannot aggregate %.100q: use %s", name, suggestName(name, measureNames, measureNames))
		}
	}
	return nil
}

// checkGroupField rejects names that cannot be grouped by, such as "time" or "a,b". Unchecked, such a name would be
// read as a metadata attribute that no row sets, so all rows would end up in one group.
func checkGroupField(name string) error {
	column, isColumn := LookupColumn(name)
	switch {
	case name == "" || name != strings.TrimSpace(name) || strings.Contains(name, ","):
		return Invalidf("cannot group by %.100q: name one column or attribute, without spaces around it", name)
	case name == anyIDField:
		return Invalidf("cannot group by %q, which stands for several columns: name one, such as trace_id", name)
	case column == TimeColumn:
		return Invalidf("cannot group by %q: use a step, such as day or 5m", name)
	case isColumn && !isFilterable(column):
		return Invalidf("cannot group by the column %q: use a short one such as model, or %sNAME for an attribute",
			name, MetadataPrefix)
	}
	return nil
}

// measureNames lists the names that a query may use in Sums or Histograms.
var measureNames = func() []string {
	names := []string{MissingTokens}
	for _, column := range RequestFile.Columns() {
		if column.Type == TypeInt || column.Type == TypeBool {
			names = append(names, column.Name)
		}
	}
	slices.Sort(names)
	return names
}()

// Aggregation is the result of [Querier.Aggregate]. It depends only on the rows, and not on how they are stored.
type Aggregation struct {
	// Groups lists the non-empty groups, sorted bytewise by their values, and then by time.
	Groups []Group `json:"groups"`
	// Others sums up the exchanges whose groups exceed the query's limit, in one group without values per time step. All
	// steps of one combination of values go either to Groups or to Others, so no exchange is lost or counted twice.
	Others     []Group            `json:"others,omitempty"`
	Unreadable []*UnreadableError `json:"unreadable,omitempty"`
	// Engine is the engine that answered the query. It is never [EngineAuto].
	Engine Engine `json:"engine"`
	// CompleteUntil is the time before which the result includes every received exchange. It is set only for
	// [EngineTrino], which cannot see unflushed exchanges and scores.
	CompleteUntil Timestamp `json:"complete_until,omitzero"`
	// HasUnsharedIDs answers [AggregateQuery.ChecksIDs]. It is true if no request, client request or response ID occurs
	// in two components, services or namespaces. False can also mean that the querier cannot tell.
	HasUnsharedIDs bool `json:"has_unshared_ids,omitempty"`
	// IsLowerBound is true if the result may lack some unflushed exchanges. It is set only by a union of several servers,
	// for [AggregateQuery.CountsUnsearched].
	IsLowerBound bool `json:"-"`
}

// Group aggregates the exchanges that have the same values and step. A total that would overflow is [math.MaxInt64].
type Group struct {
	// Values holds the group's value for each field of GroupBy, formatted as in a filter. NULL is the empty string.
	Values []string `json:"values,omitempty"`
	// Start is the beginning of the step, or zero for a query without steps.
	Start Timestamp `json:"start,omitzero"`
	// Last is the time of the latest exchange, rounded down to a second, or zero for a query without steps.
	Last Timestamp `json:"last,omitzero"`
	// Exchanges counts rows. Weight sums their sampling weights if the query is weighted, or else equals Exchanges.
	Exchanges int   `json:"exchanges"`
	Weight    int64 `json:"weight"`
	// Sums and Histograms are in the order of the query's names.
	Sums       []Sum       `json:"sums,omitempty"`
	Histograms []Histogram `json:"histograms,omitempty"`
}

// Sum is the total of the values that are not NULL, and their number.
type Sum struct {
	Total int64 `json:"total"`
	Count int64 `json:"count"`
}

// Add adds the counts, sums and histograms of another group of the same query. The receiver can be the zero value.
func (g *Group) Add(other Group) {
	if g.Exchanges == 0 {
		g.Sums, g.Histograms = make([]Sum, len(other.Sums)), make([]Histogram, len(other.Histograms))
	}
	g.Last = max(g.Last, other.Last)
	g.Exchanges += other.Exchanges
	g.Weight = addSaturating(g.Weight, other.Weight)
	for i, sum := range other.Sums {
		g.Sums[i].Add(sum)
	}
	for i, histogram := range other.Histograms {
		g.Histograms[i].Merge(histogram)
	}
}

// Add adds another sum.
func (s *Sum) Add(other Sum) {
	s.Total = addSaturating(s.Total, other.Total)
	s.Count = addSaturating(s.Count, other.Count)
}

// addSaturating returns a+b, clamped to the range of int64, because a sender can forge huge counts.
func addSaturating(a, b int64) int64 {
	if a < 0 {
		return a + max(b, math.MinInt64-a)
	}
	return a + min(b, math.MaxInt64-a)
}

// Total is the result of [Count].
type Total struct {
	Exchanges  int                `json:"exchanges"`
	Unreadable []*UnreadableError `json:"unreadable,omitempty"`
}

// Count returns the number of matching exchanges.
func Count(ctx context.Context, querier Querier, filter Filter) (Total, error) {
	result, err := querier.Aggregate(ctx, AggregateQuery{Filter: filter})
	total := Total{Unreadable: result.Unreadable}
	for _, group := range result.Groups {
		total.Exchanges += group.Exchanges
	}
	return total, err
}

// CountBy groups the matching exchanges by one field. The largest group comes first, and NULL is omitted.
func CountBy(ctx context.Context, querier Querier, filter Filter, field string) (Aggregation, error) {
	result, err := querier.Aggregate(ctx, AggregateQuery{Filter: filter, GroupBy: []string{field}})
	result.Groups = slices.DeleteFunc(result.Groups, func(group Group) bool { return group.Values[0] == "" })
	slices.SortStableFunc(result.Groups, func(a, b Group) int { return cmp.Compare(b.Exchanges, a.Exchanges) })
	return result, err
}
