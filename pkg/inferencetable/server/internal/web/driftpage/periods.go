/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package driftpage

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/drift"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/internal/web/site"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// The URL parameters for the baseline, which the UI calls the "usual" period.
const (
	// usualParameter selects the drift baseline: usualDays, usualEarlier or usualSplit. The default is the first of these
	// whose period contains a request.
	usualParameter = "_usual"
	// usualDays uses the same hours on the preceding days as the baseline.
	usualDays = "days"
	// usualEarlier uses the 24 hours before the selected time range as the baseline.
	usualEarlier = "earlier"
	// usualSplit divides the selected time range in two, and uses the first part as the baseline for the second.
	usualSplit = "split"
	// usualSinceParameter and usualUntilParameter set an explicit baseline period, and override usualParameter.
	usualSinceParameter = "_usual_since"
	usualUntilParameter = "_usual_until"
)

// periodChoice holds the periods that the user chose. The method resolve fills in the zero fields.
type periodChoice struct {
	current, window drift.Period
	usual           string
}

// parsePeriodChoice returns the current period even with an error.
func parsePeriodChoice(r *site.Request) (periodChoice, error) {
	query := r.URL.Query()
	window, err := table.ParseBounds(query.Get(usualSinceParameter), query.Get(usualUntilParameter), r.Now)
	choice := periodChoice{
		current: drift.Period{Since: r.Filter.Since.UTC(), Until: r.Filter.Until.UTC()},
		window:  drift.Period{Since: window.Since.UTC(), Until: window.Until.UTC()},
		usual:   query.Get(usualParameter),
	}
	if choice.current.Until.IsZero() {
		// Round to whole seconds, which are easier to read in links and commands.
		choice.current.Since = choice.current.Since.Truncate(time.Second)
		choice.current.Until = r.Now.UTC().Truncate(time.Second).Add(time.Second)
	}
	if err != nil {
		return choice, fmt.Errorf("the usual period: %w", err)
	}
	if !slices.Contains([]string{"", usualDays, usualEarlier, usualSplit}, choice.usual) {
		return choice, table.Invalidf("invalid parameter %s: must be %s, %s or %s",
			usualParameter, usualDays, usualEarlier, usualSplit)
	}
	return choice, nil
}

// writtenUsualPeriod returns the request's URL parameters for the drift baseline, as pairs for [site.Filter.URL].
func writtenUsualPeriod(r *site.Request) []string {
	const maxTimeBytes = 100

	var pairs []string
	for _, name := range []string{usualParameter, usualSinceParameter, usualUntilParameter} {
		pairs = append(pairs, name, strutil.Truncate(r.URL.Query().Get(name), maxTimeBytes))
	}
	return pairs
}

// driftPeriods holds the current period and the baseline of a drift comparison.
type driftPeriods struct {
	Current drift.Period
	// Window is the baseline if HasWindow is true. Otherwise the baseline is the same hours on the days before Current.
	Window    drift.Period
	HasWindow bool
	// IsSplit is true if one period was divided into Window and Current: at a pause, or else in the middle.
	IsSplit, IsAtPause bool
}

// resolve returns the current and the baseline period. It derives unset bounds from the matching exchanges' times.
func (c periodChoice) resolve(ctx context.Context, querier table.Querier, filter table.Filter) (driftPeriods, error) {
	if c.current.Since.IsZero() {
		first, err := usage.FindFirstRequest(ctx, querier, c.current.Restrict(filter))
		if err != nil {
			return driftPeriods{}, err
		}
		c.current.Since = cmp.Or(first, c.current.Until.Add(-site.Day)).UTC()
	}
	current := c.current
	until := cmp.Or(c.window.Until, current.Since)
	window := drift.Period{Since: cmp.Or(c.window.Since, until.Add(-site.Day)), Until: until}
	withDays := driftPeriods{Current: current}
	withWindow := driftPeriods{Current: current, Window: window, HasWindow: true}

	switch {
	case !window.Since.Before(until):
		return withWindow, table.Invalidf("the usual period does not start before it ends: choose an earlier start")
	case until.After(current.Since) && window.Since.Before(current.Until):
		return withWindow, table.Invalidf("the periods overlap: let the usual one end where the other begins")
	case c.window != drift.Period{} || c.usual == usualEarlier:
		return withWindow, nil
	case c.usual == usualDays:
		return withDays, nil
	case c.usual == "":
		if exists, err := hasRequests(ctx, querier, filter, current.History()...); err != nil || exists {
			return withDays, err
		}
		if exists, err := hasRequests(ctx, querier, filter, window); err != nil || exists {
			return withWindow, err
		}
	}

	times, err := sampleTimes(ctx, querier, current.Restrict(filter))
	if err != nil || len(times) == 0 || times[0].Equal(times[len(times)-1]) {
		return withDays, err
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

func hasRequests(
	ctx context.Context, querier table.Querier, filter table.Filter, periods ...drift.Period,
) (bool, error) {
	for _, period := range slices.Backward(periods) {
		count, err := table.Count(ctx, querier, period.Restrict(filter))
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
	query.Projection = table.ShortColumns
	var times []time.Time
	// Ignore unreadable files here, because the drift comparison reports them.
	for x, err := range table.SkipUnreadable(querier.Select(ctx, query), nil) {
		if err != nil {
			return nil, err
		}
		times = append(times, x.Time.Time().UTC())
	}
	return times, nil
}

// chooseSplit returns the time that divides two or more ascending request times into a baseline and a current period.
// It splits at the longest pause, or in the middle if no pause stands out. That suits manual tests, in which a user
// sends one kind of traffic, stops, and then sends another.
func chooseSplit(times []time.Time) (_ time.Time, isAtPause bool) {
	const (
		// Each side of the split gets at least 1/minSideDivisor of the requests, so that a stray request is not a period.
		minSideDivisor = 10
		minPause       = time.Second
		// A gap between requests is a pause only from this multiple of the median gap, which random traffic rarely reaches.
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

// parameters returns the periods as pairs for [site.Filter.URL].
func (p driftPeriods) parameters() []string {
	pairs := []string{
		table.SinceParameter, site.FormatInstant(p.Current.Since), table.UntilParameter, site.FormatInstant(p.Current.Until),
	}
	if !p.HasWindow {
		return append(pairs, usualParameter, usualDays)
	}
	return append(pairs,
		usualSinceParameter, site.FormatInstant(p.Window.Since), usualUntilParameter, site.FormatInstant(p.Window.Until))
}

// usualMenu is the form that selects the drift baseline, which the UI calls the usual period.
type usualMenu struct {
	Presets []site.Link
	// Since and Until prefill the date inputs if the user has chosen an explicit baseline period.
	Since, Until string
	// Hidden holds the parameters that the form resubmits as hidden inputs.
	Hidden url.Values
}

func newUsualMenu(r *site.Request, page *driftPage) usualMenu {
	query := r.URL.Query()
	menu := usualMenu{Hidden: r.Filter.Query(usualParameter, "")}
	switch {
	case page.invalid != nil:
		menu.Since, menu.Until = query.Get(usualSinceParameter), query.Get(usualUntilParameter)
	case query.Get(usualSinceParameter)+query.Get(usualUntilParameter) != "":
		menu.Since = page.periods.Window.Since.In(r.Now.Location()).Format(site.CalendarLayout)
		menu.Until = page.periods.Window.Until.In(r.Now.Location()).Format(site.CalendarLayout)
	}
	for _, preset := range []struct{ label, usual string }{
		{"automatic", ""},
		{"the same hours of earlier days", usualDays},
		{"the 24 hours before the range", usualEarlier},
		{"the first part of the range", usualSplit},
	} {
		menu.Presets = append(menu.Presets, site.Link{
			Label:     preset.label,
			URL:       r.Filter.URL(site.FeaturesPath, usualParameter, preset.usual),
			IsCurrent: menu.Since+menu.Until == "" && query.Get(usualParameter) == preset.usual,
		})
	}
	return menu
}
