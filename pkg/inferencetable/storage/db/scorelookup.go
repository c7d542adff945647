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
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/rowfilter"
)

// period is the interval [since, until). A zero since means no lower bound.
type period struct{ since, until time.Time }

// lookup is the search for the exchange of one score.
type lookup struct {
	entry *waiting.Entry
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
	matcher, err := rowfilter.Compile(table.ScoreFilter(l.entry.Where))
	return err == nil && matcher.Matches(x)
}

func (l *lookup) hasCorrelationID(x *table.Exchange) bool {
	return x.CorrelationID == l.entry.Score.Exchange
}

// observeExact makes x the score's exchange if the score names x's correlation ID, a sidecar generated that ID (so it
// is unique), and x is not pending. It reports whether the lookup has found such an exact match.
func (l *lookup) observeExact(x *table.Exchange) bool {
	if x.Agent != "" && l.hasCorrelationID(x) && !x.IsPending {
		l.exchange, l.isExact = x, true
	}
	return l.isExact
}

// observeNewest takes x, the newest exchange with the score's ID, and sets l.period: the time range to search for other
// exchanges with that ID. The range is usually x's day.
func (l *lookup) observeNewest(x *table.Exchange) (isDone bool) {
	day := x.Time.Time().Truncate(24 * time.Hour)
	l.period = period{since: day, until: day.AddDate(0, 0, 1)}
	// If the score selects by correlation ID, search all earlier days too: a client of KServe's logger can reuse that ID.
	if l.entry.Where[table.CorrelationIDColumn.Name] != "" {
		l.period.since = time.Time{}
	}
	l.observeExact(x)
	return true
}

// observePeriod collects an exchange with the score's ID. Two from the same component make the score ambiguous.
func (l *lookup) observePeriod(x *table.Exchange) (isDone bool) {
	hasSameOrigin := func(match *table.Exchange) bool { return hop.NewOrigin(match) == hop.NewOrigin(x) }
	mayHaveFailed := x.Failed == nil && !x.IsPending // The response is lost.
	switch {
	case l.skipsFailures && x.LacksOutput():
	case slices.ContainsFunc(l.matches, hasSameOrigin), l.skipsFailures && mayHaveFailed:
		l.isAmbiguous = true
	default:
		l.matches = append(l.matches, x)
	}
	return l.observeExact(x)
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

// lookUp searches for the exchange that each score refers to, newest first, and stops after the day of the first match.
// If since is set, it searches only back to that time, and resolves only the scores that name an agent-generated
// correlation ID. It skips unreadable files.
func (a *attacher) lookUp(ctx context.Context, entries []*waiting.Entry, since time.Time) ([]*lookup, error) {
	var lookups []*lookup
	for _, entry := range entries {
		lookups = append(lookups, &lookup{entry: entry})
	}
	err := a.readMatches(ctx, lookups, table.Filter{Since: since}, (*lookup).observeNewest)
	if err != nil || !since.IsZero() {
		return lookups, err
	}

	// So far, each lookup has found only the newest exchange with its score's ID. Now search the lookup's whole period,
	// usually that exchange's day, for other exchanges with the same ID.
	lookupsByPeriod := make(map[period][]*lookup)
	for _, l := range lookups {
		if !l.period.until.IsZero() && !l.isExact {
			lookupsByPeriod[l.period] = append(lookupsByPeriod[l.period], l)
		}
	}
	for p, periodLookups := range lookupsByPeriod {
		if err := a.searchPeriod(ctx, periodLookups, p); err != nil {
			return nil, err
		}
	}
	return lookups, nil
}

// searchPeriod chooses each score's exchange among all matches in p. If those are several requests, they may be the
// attempts of a retried one. So it chooses again among the matches that did not fail.
func (a *attacher) searchPeriod(ctx context.Context, lookups []*lookup, p period) error {
	search := func(lookups []*lookup, hops table.Filter) error {
		matches := table.Filter{Since: p.since, Until: p.until}
		if err := a.readMatches(ctx, lookups, matches, (*lookup).observePeriod); err != nil {
			return err
		}
		return a.chooseHops(ctx, lookups, hops)
	}
	if err := search(lookups, table.Filter{}); err != nil {
		return err
	}

	var ambiguous []*lookup
	for _, l := range lookups {
		if l.isAmbiguous && !l.isExact {
			*l = lookup{entry: l.entry, period: p, skipsFailures: true}
			ambiguous = append(ambiguous, l)
		}
	}
	if len(ambiguous) == 0 {
		return nil
	}
	err := search(ambiguous, table.Filter{Where: map[string][]string{"failed": {"false"}}})
	for _, l := range ambiguous {
		l.isAmbiguous = l.isAmbiguous || len(l.matches) == 0 // Every attempt has failed.
	}
	return err
}

// chooseHops picks one exchange for each score whose ID may match several hops of one request, as behind a gateway.
// It links only the hops that match among.
func (a *attacher) chooseHops(ctx context.Context, lookups []*lookup, among table.Filter) error {
	var undecided []*lookup
	var rows []*table.Exchange
	for _, l := range lookups {
		if len(l.matches) > 0 && !l.isExact && !l.isAmbiguous {
			undecided = append(undecided, l)
			rows = append(rows, l.matches[0])
		}
	}
	exchanges := a.exchanges
	if scope := lookupScope(undecided); scope != nil {
		exchanges = table.Scoped(exchanges, *scope)
	}
	chains, err := hop.FindAmong(ctx, exchanges, among, rows, nil)
	for i, chain := range chains {
		undecided[i].choose(chain)
	}
	return err
}

// readMatches reads the exchanges that match filter, newest first. It passes each exchange to observe, once for each
// unfinished lookup whose score could belong to it. It stops once observe has reported every lookup as done.
func (a *attacher) readMatches(
	ctx context.Context, lookups []*lookup, filter table.Filter, observe func(*lookup, *table.Exchange) (isDone bool),
) error {
	undone := make(map[string][]*lookup)
	for _, l := range lookups {
		undone[l.entry.Score.Exchange] = append(undone[l.entry.Score.Exchange], l)
	}

	filter.IDs, filter.Scope = slices.Collect(maps.Keys(undone)), lookupScope(lookups)
	exchanges := a.exchanges.Select(ctx, table.Query{Filter: filter, Projection: table.ShortColumns})
	for x, err := range table.SkipUnreadable(exchanges, nil) {
		if err != nil {
			return err
		}
		for _, id := range x.ScorableIDs() {
			undone[id] = slices.DeleteFunc(undone[id], func(l *lookup) bool { return l.mayScore(x) && observe(l, x) })
			if len(undone[id]) == 0 {
				delete(undone, id)
			}
		}
		if len(undone) == 0 {
			break
		}
	}
	return nil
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
