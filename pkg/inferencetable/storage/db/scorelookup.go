/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package db

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/internal/waiting"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/membudget"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

// lookupBytes estimates the memory for attaching one score, without the rows that its lookup keeps.
const lookupBytes = 3 << 10

// period is the interval [since, until). A zero since means no lower bound.
type period struct{ since, until time.Time }

func (p period) contains(t time.Time) bool {
	return !t.Before(p.since) && t.Before(p.until)
}

// lookup is the search for the exchange of one score.
type lookup struct {
	entry *waiting.Entry
	// teamBy is as in a [table.Filter].
	teamBy string
	// period is the time range in which the score's exchange ID must be unique. The first match sets it.
	period period
	// matches are the exchanges in period that carry the score's ID, newest first.
	matches []*table.Exchange

	// exchange is the exchange to attach the score to, or nil if none is known.
	exchange *table.Exchange
	// isExact means that the score names a correlation ID that an agent generated, which is unique.
	isExact bool
	// isAmbiguous means that several unrelated requests carry the score's ID.
	isAmbiguous bool
	// skipsFailures is set for a second search, after the first one was ambiguous.
	skipsFailures bool
}

func (l *lookup) mayScore(x *table.Exchange) bool {
	if l.entry.Namespaces != nil && !slices.Contains(l.entry.Namespaces, x.Namespace) {
		return false
	}
	filter := table.ScoreFilter(l.entry.Where)
	filter.TeamBy = l.teamBy
	matcher, err := rowfilter.Compile(filter)
	return err == nil && matcher.Matches(x)
}

func (l *lookup) hasCorrelationID(x *table.Exchange) bool {
	return x.CorrelationID == l.entry.Score.Exchange
}

// observeExact makes x the score's exchange if the score names x's correlation ID, a sidecar generated that ID (so it
// is unique), and x is not pending. It reports whether the lookup has found such an exact match.
func (l *lookup) observeExact(x *table.Exchange) bool {
	if x.AgentInstance != "" && l.hasCorrelationID(x) && !x.IsPending {
		l.exchange, l.isExact = x, true
	}
	return l.isExact
}

// hasPeriod reports whether an exchange with the score's ID has been found.
func (l *lookup) hasPeriod() bool {
	return !l.period.until.IsZero()
}

// setPeriod takes x, the newest exchange with the score's ID, and sets l.period: the time range to search for other
// exchanges with that ID. The range is usually x's day.
func (l *lookup) setPeriod(x *table.Exchange) {
	day := x.Time.Time().Truncate(24 * time.Hour)
	l.period = period{since: day, until: day.AddDate(0, 0, 1)}
	// If the score selects by correlation ID, search all earlier days too: a client of KServe's logger can reuse that ID.
	if l.entry.Where[table.CorrelationIDColumn.Name] != "" {
		l.period.since = time.Time{}
	}
}

// observe takes the exchanges with the score's ID, newest first, and collects those in the period. Two from the same
// component make the score ambiguous.
func (l *lookup) observe(x *table.Exchange) (isKept bool) {
	if !l.hasPeriod() {
		l.setPeriod(x)
	}
	if !l.period.contains(x.Time.Time()) {
		return false
	}
	hasSameOrigin := func(match *table.Exchange) bool { return hop.NewOrigin(match) == hop.NewOrigin(x) }
	mayHaveFailed := x.Failed == nil && !x.IsPending // The response is lost.
	switch {
	case l.skipsFailures && x.LacksOutput():
	case slices.ContainsFunc(l.matches, hasSameOrigin), l.skipsFailures && mayHaveFailed:
		l.isAmbiguous = true
	default:
		l.matches = append(l.matches, x)
		isKept = true
	}
	return l.observeExact(x) || isKept
}

// isComplete reports whether the lookup needs no more exchanges. They are read newest first, and reached is the time of
// the last one read. Once that is before the lookup's period, so are all the remaining exchanges.
func (l *lookup) isComplete(reached time.Time) bool {
	return l.isExact || reached.Before(l.period.since)
}

// choose picks an exchange when one request passed several components, such as a transformer and its predictor. It
// takes the outermost one that the sender may score. A match from another request makes the score ambiguous.
func (l *lookup) choose(chain hop.Chain) {
	// Choose nothing while a matching exchange is incomplete. Telling whether exchanges belong to the same request needs
	// their durations, which come with their responses.
	if slices.ContainsFunc(l.matches, func(x *table.Exchange) bool { return x.IsPending }) {
		return
	}
	if slices.ContainsFunc(l.matches, func(x *table.Exchange) bool { return !chain.Has(x) }) {
		l.isAmbiguous = true
		return
	}
	namesRow := slices.ContainsFunc(l.matches, l.hasCorrelationID)
	for _, x := range chain.Hops {
		if l.mayScore(x) && (!namesRow || l.hasCorrelationID(x)) {
			l.exchange = x
			return
		}
	}
}

// scoreSearch finds the exchanges of a batch of scores. Each of its few queries serves all scores, because a file holds
// a month, and the labels of an import can be from all over the table.
type scoreSearch struct {
	exchanges table.Querier
	teamBy    string
	// memory is charged for the lookups, and for the rows that they keep. It may be nil.
	memory *membudget.Scope
}

// lookUp searches for the exchange that each score refers to, newest first, and stops after the day of the first match.
// If since is set, it searches only back to that time, and returns only the lookups of the scores that name an
// agent-generated correlation ID. It skips unreadable files.
func (s scoreSearch) lookUp(ctx context.Context, entries []*waiting.Entry, since time.Time) ([]*lookup, error) {
	if err := s.memory.Reserve(ctx, lookupBytes*int64(len(entries))); err != nil {
		return nil, err
	}
	var lookups []*lookup
	for _, entry := range entries {
		lookups = append(lookups, &lookup{entry: entry, teamBy: s.teamBy})
	}
	interrupted, err := s.readMatches(ctx, lookups, table.Filter{Since: since})
	if err != nil || !since.IsZero() {
		return slices.DeleteFunc(lookups, func(l *lookup) bool { return !l.isExact }), err
	}
	if err := s.readPeriods(ctx, interrupted, false); err != nil {
		return nil, err
	}
	if err := s.chooseHops(ctx, lookups, table.Filter{}); err != nil {
		return nil, err
	}

	// Several requests with one ID may be the attempts of a retried request. Choose again among those that did not fail.
	ambiguous := slices.DeleteFunc(slices.Clone(lookups), func(l *lookup) bool { return !l.isAmbiguous || l.isExact })
	if err := s.readPeriods(ctx, ambiguous, true); err != nil {
		return nil, err
	}
	err = s.chooseHops(ctx, ambiguous, table.Filter{Where: map[string][]string{"failed": {"false"}}})
	for _, l := range ambiguous {
		l.isAmbiguous = l.isAmbiguous || len(l.matches) == 0 // Every attempt has failed.
	}
	return lookups, err
}

// readPeriods restarts lookups that have a period, and reads all their matches.
func (s scoreSearch) readPeriods(ctx context.Context, lookups []*lookup, skipsFailures bool) error {
	if len(lookups) == 0 {
		return nil
	}
	for _, l := range lookups {
		*l = lookup{entry: l.entry, teamBy: l.teamBy, period: l.period, skipsFailures: skipsFailures}
	}
	first := slices.MinFunc(lookups, func(a, b *lookup) int { return a.period.since.Compare(b.period.since) })
	last := slices.MaxFunc(lookups, func(a, b *lookup) int { return a.period.until.Compare(b.period.until) })
	_, err := s.readMatches(ctx, lookups, table.Filter{Since: first.period.since, Until: last.period.until})
	return err
}

// chooseHops picks one exchange for each score whose ID may match several hops of one request, as behind a gateway.
// It links only the hops that match among.
func (s scoreSearch) chooseHops(ctx context.Context, lookups []*lookup, among table.Filter) error {
	var undecided []*lookup
	var rows []*table.Exchange
	for _, l := range lookups {
		if len(l.matches) > 0 && !l.isExact && !l.isAmbiguous {
			undecided = append(undecided, l)
			rows = append(rows, l.matches[0])
		}
	}
	exchanges := s.exchanges
	if scope := lookupScope(undecided); scope != nil {
		exchanges = table.Scoped(exchanges, *scope)
	}
	chains, err := hop.Finder{Querier: exchanges, Among: among, IsBulk: true, Memory: s.memory}.Find(ctx, rows)
	for i, chain := range chains {
		undecided[i].choose(chain)
	}
	return err
}

// readMatches reads the exchanges that match filter, newest first, and passes each to the incomplete lookups whose
// score could belong to it. If some lookups lack a period, it stops once the last of them gets one, because the next
// match could be a year of files away. It returns the lookups that this stop has interrupted.
func (s scoreSearch) readMatches(ctx context.Context, lookups []*lookup, filter table.Filter) ([]*lookup, error) {
	incomplete := make(map[string][]*lookup)
	withoutPeriod := make(map[*lookup]bool)
	for _, l := range lookups {
		incomplete[l.entry.Score.Exchange] = append(incomplete[l.entry.Score.Exchange], l)
		if !l.hasPeriod() {
			withoutPeriod[l] = true
		}
	}
	stopsEarly := len(withoutPeriod) > 0

	filter.IDs, filter.Scope = slices.Collect(maps.Keys(incomplete)), lookupScope(lookups)
	exchanges := s.exchanges.Select(ctx, table.Query{Filter: filter, Projection: table.ShortColumns})
	for x, err := range table.SkipUnreadable(exchanges, nil) {
		if err != nil {
			return nil, err
		}
		isKept := false
		isComplete := func(l *lookup) bool { return l.isComplete(x.Time.Time()) }
		for _, id := range x.ScorableIDs() {
			for _, l := range incomplete[id] {
				if l.mayScore(x) {
					isKept = l.observe(x) || isKept
					delete(withoutPeriod, l)
				}
			}
			if incomplete[id] = slices.DeleteFunc(incomplete[id], isComplete); len(incomplete[id]) == 0 {
				delete(incomplete, id)
			}
		}
		if isKept {
			if err := s.memory.ReserveRow(ctx, x); err != nil {
				return nil, err
			}
		}
		if len(incomplete) == 0 || (stopsEarly && len(withoutPeriod) == 0) {
			return slices.DeleteFunc(slices.Clone(lookups), isComplete), nil
		}
	}
	return nil, nil
}

// lookupScope returns the namespaces that can hold the scores' exchanges, or nil for all. Other files are not read.
func lookupScope(lookups []*lookup) *table.Scope {
	namespaces := make(map[string]bool)
	for _, l := range lookups {
		allowed := l.entry.Namespaces
		if named := l.entry.Where["namespace"]; named != "" && named != table.AnyValue {
			allowed = []string{named}
		}
		if allowed == nil {
			return nil
		}
		for _, namespace := range allowed {
			namespaces[namespace] = true
		}
	}
	return &table.Scope{Teams: slices.Collect(maps.Keys(namespaces))}
}
