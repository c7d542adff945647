/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package groupby

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

const (
	// valueEnd follows each value in a groupKey, and escapedNUL replaces a NUL in it. Neither is valid UTF-8, and both
	// make keys sort as the lists of their values do.
	valueEnd   = "\x00\xfe"
	escapedNUL = "\x00\xff"
	// valueBytesPerGroup weighs long keys: this many bytes of values count as one more group against the limit.
	valueBytesPerGroup = 256

	// These estimate the memory of a group without its values, of one of its sums, and of a bucket of its histograms.
	groupBytes, sumBytes, bucketBytes = 256, 16, 16
)

// Partial is the [table.Aggregation] of some rows. An [Aggregator] creates it.
//
// If there are more groups than the query's limit, it keeps those whose values sort first. A group dropped from one
// partial would also be dropped from the full result, so partials can be merged in any order.
type Partial struct {
	limit int
	// size counts the groups, with long keys counting extra. Excess groups are trimmed once it exceeds twice the limit.
	size   int
	groups map[groupKey]*partialGroup
	// cutoff is the lowest key that was trimmed, or nil. Keys from cutoff on are counted in others.
	cutoff *string
	others map[table.Timestamp]*partialGroup
}

type groupKey struct {
	values string
	start  table.Timestamp
}

type partialGroup struct {
	groupKey
	// isOther marks an overflow group, which collects the rows of all groups beyond the query's limit.
	isOther bool
	// totals holds the group's counts, sums and histograms. It is nil until the first row is counted.
	totals *table.Group
	// index tells the groups of a scan apart. Once totals is set, it is the position in aggregateScan.counted.
	index int
}

func newPartial(limit int, cutoff *string) *Partial {
	return &Partial{
		limit:  limit,
		cutoff: cutoff,
		groups: make(map[groupKey]*partialGroup),
		others: make(map[table.Timestamp]*partialGroup),
	}
}

// appendValue appends one escaped and terminated value to groupKey.values.
func appendValue(values []byte, value string) []byte {
	// A file from another writer may contain invalid UTF-8, which Read repairs but a scan does not.
	values = append(values, strings.ReplaceAll(strutil.ValidUTF8(value), "\x00", escapedNUL)...)
	return append(values, valueEnd...)
}

func (k groupKey) size() int {
	return 1 + len(k.values)/valueBytesPerGroup
}

// Size returns how many groups g counts as toward [table.AggregateQuery.Limit]: one, or more if its values are long.
func Size(g *table.Group) int {
	var values []byte
	for _, value := range g.Values {
		values = appendValue(values, value)
	}
	return groupKey{values: string(values)}.size()
}

// SizeBytes estimates the memory of a group.
func SizeBytes(g *table.Group) int {
	size := groupBytes + sumBytes*len(g.Sums)
	for _, value := range g.Values {
		size += len(value)
	}
	for _, histogram := range g.Histograms {
		size += bucketBytes * cap(histogram)
	}
	return size
}

// lookup returns the group for a key, which it adds if necessary.
func (p *Partial) lookup(key groupKey) *partialGroup {
	if group := p.groups[key]; group != nil {
		return group
	}
	if p.size > 2*p.limit {
		p.trim()
	}
	if p.cutoff != nil && key.values >= *p.cutoff {
		return p.other(key.start)
	}
	group := &partialGroup{groupKey: key, index: p.size}
	p.groups[key] = group
	p.size += key.size()
	return group
}

func (p *Partial) other(start table.Timestamp) *partialGroup {
	if p.others[start] == nil {
		p.others[start] = &partialGroup{groupKey: groupKey{start: start}, isOther: true}
	}
	return p.others[start]
}

// trim moves the groups beyond the limit into p.others.
func (p *Partial) trim() {
	if p.size <= p.limit {
		return
	}
	size := 0
	for _, group := range sortGroups(p.groups) {
		if size += group.size(); size > p.limit {
			p.cut(group.values)
			return
		}
	}
}

// cut merges every group whose key sorts at or after values into p.others.
func (p *Partial) cut(values string) {
	if p.cutoff != nil && *p.cutoff <= values {
		return
	}
	p.cutoff = &values
	for key, group := range p.groups {
		if key.values >= values {
			delete(p.groups, key)
			p.size -= key.size()
			p.other(key.start).add(group)
			// A running scan may still point to the deleted group. Copy the overflow group over it, so that the scan sees
			// isOther and counts those rows as overflow.
			*group = *p.other(key.start)
		}
	}
}

func (g *partialGroup) add(other *partialGroup) {
	if other.totals == nil {
		return
	}
	if g.totals == nil {
		g.totals = new(table.Group)
	}
	g.totals.Add(*other.totals)
}

// Merge adds the result of the same query over different rows to p. It neither modifies nor retains other.
func (p *Partial) Merge(other *Partial) {
	if other.cutoff != nil {
		p.cut(*other.cutoff)
	}
	for key, group := range other.groups {
		p.lookup(key).add(group)
	}
	for start, group := range other.others {
		p.other(start).add(group)
	}
}

// SizeBytes estimates the memory of p.
func (p *Partial) SizeBytes() int {
	size := 0
	for _, group := range slices.AppendSeq(slices.Collect(maps.Values(p.groups)), maps.Values(p.others)) {
		size += len(group.values) + SizeBytes(group.totals)
	}
	return size
}

// Result returns the aggregation, after which p must not be used.
func (p *Partial) Result() table.Aggregation {
	p.trim()
	return table.Aggregation{Groups: exportGroups(p.groups), Others: exportGroups(p.others)}
}

func exportGroups[K comparable](groups map[K]*partialGroup) []table.Group {
	exported := slices.Grow([]table.Group(nil), len(groups))
	for _, group := range sortGroups(groups) {
		group.totals.Start = group.start
		for rest := group.values; rest != ""; {
			var value string
			value, rest, _ = strings.Cut(rest, valueEnd)
			group.totals.Values = append(group.totals.Values, strings.ReplaceAll(value, escapedNUL, "\x00"))
		}
		exported = append(exported, *group.totals)
	}
	return exported
}

func sortGroups[K comparable](groups map[K]*partialGroup) []*partialGroup {
	return slices.SortedFunc(maps.Values(groups), func(a, b *partialGroup) int {
		return cmp.Or(strings.Compare(a.values, b.values), cmp.Compare(a.start, b.start))
	})
}
