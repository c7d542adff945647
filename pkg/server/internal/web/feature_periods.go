/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package web

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

// The URL parameters for the usual period. The filter's since and until are the period that is judged.
const (
	// usualParameter is usualDays or usualEarlier. Without it, the days are usual if any of them has a request.
	usualParameter = "_usual"
	usualDays      = "days"
	usualEarlier   = "earlier"
	// usualSinceParameter and usualUntilParameter are a window, which overrides usualParameter.
	usualSinceParameter = "_usual_since"
	usualUntilParameter = "_usual_until"
)

// periodChoice is what the user has said about the periods. A zero field is left to resolve.
type periodChoice struct {
	since, until time.Time
	usual        string
	window       drift.Period
}

func parsePeriodChoice(r *request, now time.Time) (periodChoice, error) {
	query := r.URL.Query()
	window, err := table.ParseFilter(url.Values{
		table.SinceParameter: {query.Get(usualSinceParameter)},
		table.UntilParameter: {query.Get(usualUntilParameter)},
	}, now)
	if err != nil {
		return periodChoice{}, fmt.Errorf("the usual period: %w", err)
	}
	choice := periodChoice{
		since:  r.filter.Since.UTC(),
		until:  r.filter.Until.UTC(),
		usual:  query.Get(usualParameter),
		window: drift.Period{Since: window.Since.UTC(), Until: window.Until.UTC()},
	}
	if !slices.Contains([]string{"", usualDays, usualEarlier}, choice.usual) {
		return choice, table.Invalidf("invalid parameter %s: must be %s or %s", usualParameter, usualDays, usualEarlier)
	}
	return choice, nil
}

// writtenUsualPeriod returns the parameters of the usual period as pairs for [urlFilter.url].
func writtenUsualPeriod(r *request) []string {
	const maxTimeBytes = 100

	var pairs []string
	for _, name := range []string{usualParameter, usualSinceParameter, usualUntilParameter} {
		pairs = append(pairs, name, strutil.Truncate(r.URL.Query().Get(name), maxTimeBytes))
	}
	return pairs
}

// driftPeriods is what is compared.
type driftPeriods struct {
	Current drift.Period
	// Window is the usual period if HasWindow is true. Otherwise the days before Current are.
	Window    drift.Period
	HasWindow bool
	// IsToday is true if Current is the day so far. IsLastDay is true if it is an earlier day, for lack of requests.
	IsToday, IsLastDay bool
	// IsSplit is true if one period was divided into Window and Current: at a pause, or else in the middle.
	IsSplit, IsAtPause bool
}

// resolve fills in what the user has left open, from the times of the exchanges that match the filter.
func (c periodChoice) resolve(
	ctx context.Context, querier table.Querier, filter table.Filter, now time.Time,
) (driftPeriods, error) {
	periods, err := c.resolveCurrent(ctx, querier, filter, now)
	if err != nil {
		return periods, err
	}
	current := periods.Current

	if c.window != (drift.Period{}) {
		until := cmp.Or(c.window.Until, current.Since)
		periods.Window = drift.Period{Since: cmp.Or(c.window.Since, until.Add(-defaultPeriod)), Until: until}
		periods.HasWindow = true
		if until.After(current.Since) && periods.Window.Since.Before(current.Until) {
			return periods, table.Invalidf("the periods overlap: let the usual one end where the other begins")
		}
		return periods, nil
	}

	usesDays := c.usual == usualDays
	if c.usual == "" {
		if usesDays, err = hasHistory(ctx, querier, filter, current); err != nil {
			return periods, err
		}
	}
	if usesDays {
		return periods, nil
	}
	if !c.since.IsZero() {
		periods.Window = drift.Period{Since: c.since.Add(-defaultPeriod), Until: c.since}
		periods.HasWindow = true
		return periods, nil
	}

	// A first try that began before midnight is not cut in two.
	recent := drift.Period{Since: current.Until.Add(-defaultPeriod), Until: current.Until}
	times, err := sampleTimes(ctx, querier, recent.Restrict(filter))
	if err != nil || len(times) == 0 || times[0].Equal(times[len(times)-1]) {
		return periods, err
	}
	split, isAtPause := chooseSplit(times)
	return driftPeriods{
		Current:   drift.Period{Since: split, Until: current.Until},
		Window:    drift.Period{Since: times[0].Truncate(time.Second), Until: split},
		HasWindow: true,
		IsSplit:   true,
		IsAtPause: isAtPause,
	}, nil
}

// resolveCurrent defaults to the last day that has a request.
func (c periodChoice) resolveCurrent(
	ctx context.Context, querier table.Querier, filter table.Filter, now time.Time,
) (driftPeriods, error) {
	// A whole second is easier to read in links and commands.
	until := cmp.Or(c.until, now.UTC().Truncate(time.Second).Add(time.Second))
	if !c.since.IsZero() {
		return driftPeriods{Current: drift.Period{Since: c.since, Until: until}}, nil
	}

	day := drift.Period{Since: drift.Today(until.Add(-time.Microsecond)).Since, Until: until}
	query := table.Query{Filter: drift.Period{Until: until}.Restrict(filter), Limit: 1}
	latest, err := selectTimes(ctx, querier, query)
	if len(latest) == 0 || !latest[0].Before(day.Since) {
		return driftPeriods{Current: day, IsToday: c.until.IsZero()}, err
	}
	midnight := drift.Today(latest[0]).Since
	return driftPeriods{Current: drift.Period{Since: midnight, Until: midnight.AddDate(0, 0, 1)}, IsLastDay: true}, nil
}

func hasHistory(ctx context.Context, querier table.Querier, filter table.Filter, current drift.Period) (bool, error) {
	for _, day := range slices.Backward(current.History()) {
		count, err := table.Count(ctx, querier, day.Restrict(filter))
		if err != nil || count.Exchanges > 0 {
			return count.Exchanges > 0, err
		}
	}
	return false, nil
}

// sampleTimes returns the times of the matching exchanges, or of an even sample of them, in ascending order.
func sampleTimes(ctx context.Context, querier table.Querier, filter table.Filter) ([]time.Time, error) {
	const wantedTimes = 10_000

	count, err := table.Count(ctx, querier, filter)
	if err != nil || count.Exchanges == 0 {
		return nil, err
	}
	sample := table.Sample{To: min(wantedTimes/float64(count.Exchanges), 1)}
	query := table.Query{Filter: filter, Sample: sample, OldestFirst: true, Limit: 2 * wantedTimes}
	return selectTimes(ctx, querier, query)
}

// selectTimes skips unreadable files, which the comparison reports.
func selectTimes(ctx context.Context, querier table.Querier, query table.Query) ([]time.Time, error) {
	query.Projection = table.ShortColumns
	var times []time.Time
	for x, err := range querier.Select(ctx, query) {
		if _, isUnreadable := table.AsUnreadable(err); isUnreadable {
			continue
		}
		if err != nil {
			return nil, err
		}
		times = append(times, x.Time.Time().UTC())
	}
	return times, nil
}

// chooseSplit divides two or more ascending times at their longest pause, or in the middle if no pause stands out.
// Whoever tries a model by hand sends one kind of traffic, stops, and sends another.
func chooseSplit(times []time.Time) (_ time.Time, isAtPause bool) {
	const (
		// A side has at least one part in this many, so that a single test request is not a period.
		minSideDivisor = 10
		minPause       = time.Second
		// A pause is this many times the median gap, which random arrivals rarely reach.
		pauseFactor = 20
	)

	// gaps[i] is the gap before times[i].
	gaps := make([]time.Duration, len(times))
	for i := 1; i < len(times); i++ {
		gaps[i] = times[i].Sub(times[i-1])
	}
	minSide := max((len(times)+minSideDivisor-1)/minSideDivisor, 1)
	candidates := gaps[minSide : len(times)-minSide+1]
	longest := slices.Max(candidates)
	median := slices.Sorted(slices.Values(gaps))[len(gaps)/2]

	if longest >= minPause && longest/pauseFactor >= median {
		return times[minSide+slices.Index(candidates, longest)].Truncate(time.Second), true
	}
	middle := times[len(times)/2]
	if middle.Equal(times[0]) {
		middle = times[slices.IndexFunc(times, middle.Before)]
	}
	return middle, false
}

// parameters returns the periods as pairs for [urlFilter.url].
func (p driftPeriods) parameters() []string {
	pairs := []string{
		table.SinceParameter, formatInstant(p.Current.Since), table.UntilParameter, formatInstant(p.Current.Until),
	}
	if !p.HasWindow {
		return append(pairs, usualParameter, usualDays)
	}
	return append(pairs,
		usualSinceParameter, formatInstant(p.Window.Since), usualUntilParameter, formatInstant(p.Window.Until))
}

func formatInstant(t time.Time) string {
	return t.UTC().Format(time.RFC3339Nano)
}

// periodMenu is the form that changes the periods.
type periodMenu struct {
	Presets []link
	// Since, Until, UsualSince and UsualUntil are as the user wrote them, or else as they were chosen.
	Since, Until, UsualSince, UsualUntil string
	// Hidden has the parameters that the form keeps.
	Hidden url.Values
}

var periodPresets = []struct{ label, since, usual string }{
	{"automatic", "", ""},
	{"today and the days before", "", usualDays},
	{"later and earlier requests", "", usualEarlier},
	{"last hour and the day before it", "1h", usualEarlier},
	{"last 5 minutes and the day before them", "5m", usualEarlier},
}

func newPeriodMenu(r *request, page *driftPage) periodMenu {
	query := r.URL.Query()
	id := serviceID(page.service)
	menu := periodMenu{
		Since:  cmp.Or(query.Get(table.SinceParameter), formatInstant(page.periods.Current.Since)),
		Hidden: maps.Clone(r.filter.parameters),
	}
	if !r.filter.Until.IsZero() || page.periods.IsLastDay {
		menu.Until = cmp.Or(query.Get(table.UntilParameter), formatInstant(page.periods.Current.Until))
	}
	if page.periods.HasWindow {
		menu.UsualSince = cmp.Or(query.Get(usualSinceParameter), formatInstant(page.periods.Window.Since))
		// Left open, the end follows the start of the other period, so moving a split takes one edit.
		if !page.periods.Window.Until.Equal(page.periods.Current.Since) {
			menu.UsualUntil = cmp.Or(query.Get(usualUntilParameter), formatInstant(page.periods.Window.Until))
		}
	}
	maps.DeleteFunc(menu.Hidden, func(name string, _ []string) bool {
		return name == table.SinceParameter || name == table.UntilParameter || isTimeCondition(name)
	})
	menu.Hidden.Set(serviceParameter, id)

	isOpenEnded := r.filter.Until.IsZero() && query.Get(usualSinceParameter)+query.Get(usualUntilParameter) == ""
	for _, preset := range periodPresets {
		isChosen := query.Get(table.SinceParameter) == preset.since && query.Get(usualParameter) == preset.usual
		menu.Presets = append(menu.Presets, link{
			Label: preset.label,
			URL: r.filter.url(featuresPath, serviceParameter, id,
				table.SinceParameter, preset.since, table.UntilParameter, "", usualParameter, preset.usual),
			IsCurrent: isOpenEnded && isChosen,
		})
	}
	return menu
}
