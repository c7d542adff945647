/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/format"
)

// Pair compares a candidate with its baseline, such as two Revisions of one service.
type Pair struct {
	// Scope names what both sides share, such as the service "default/shop". It is empty if those fields are all NULL.
	Scope     string `json:"scope"`
	Baseline  Side   `json:"baseline"`
	Candidate Side   `json:"candidate"`
	// Verdict is the first of worse, worse when alone, silent, too few requests, better and no difference that applies.
	Verdict Verdict `json:"verdict"`
	// Summary is the verdict in whole sentences.
	Summary string `json:"summary"`
	// RuledOut is a sentence that lists the regressions that the data excludes. It is set only if the candidate passes.
	RuledOut string `json:"ruled_out,omitempty"`
	// MoreRequests estimates how many more logged requests the candidate needs. It is set only if waiting can help.
	MoreRequests int `json:"more_requests,omitempty"`
	// Period is the time range that Measures covers.
	Period   Period    `json:"period"`
	Measures []Measure `json:"measures"`
	// Phases is in the order of time.
	Phases []Phase `json:"phases"`

	// service holds the conditions that select the pair's service, such as "namespace=prod service=shop".
	service []string
	steps   steps
	// obstacle says why a candidate that is not worse cannot pass, and what to do. It is empty if it can pass.
	obstacle string
	// isPast is true for an earlier rollout, unless its Revision is worse and served beside the newest one.
	isPast bool
}

// Side is the baseline or the candidate of a [Pair].
type Side struct {
	Value string
	// Filter selects the requests that were evaluated.
	Filter table.Filter

	// whole holds this side's totals over the query's full time range.
	whole usage.Totals
	// findSpans sets the times of the side's oldest and newest request. The newest can precede the query's time range.
	firstRequest, lastRequest time.Time
	// firstLogged is like firstRequest, but ignores the filter, and can precede its time range. Only Revisions have it.
	firstLogged time.Time
	// isEarlier is true if a newer Revision has requests.
	isEarlier bool
}

// MarshalText encodes a Side as just its Value, such as the name of a Revision.
func (s Side) MarshalText() ([]byte, error) {
	return []byte(s.Value), nil
}

// Period is the time range over which a [Pair] is compared. A request counts if it began within the range.
type Period struct {
	Since time.Time `json:"since"`
	// Until is the exclusive end. It precedes now by at least the baseline's p99 latency, so that each request has had
	// time to get its response. It equals Since if no request is that old.
	Until time.Time `json:"until"`
	// IsSequential is true if the sides are compared at different times, as in a rollout without a canary. The candidate
	// can then be worse, but cannot pass.
	IsSequential bool `json:"sequential,omitempty"`

	hasOutage bool
}

// String describes the period in whole sentences.
func (p Period) String() string {
	if p.IsEmpty() {
		return p.Caveat()
	}
	text := fmt.Sprintf("The period is from %s to %s. %s", format.Time(p.Since), format.Time(p.Until), p.Caveat())
	return strings.TrimSpace(text)
}

// Caveat returns a sentence about what limits a comparison in this period, or "".
func (p Period) Caveat() string {
	switch {
	case p.IsEmpty():
		return "No request is old enough to be evaluated."
	case p.IsSequential:
		return "The two sides ran at different times, so a difference may have another cause."
	case p.hasOutage:
		return "The verdicts leave out the times of an outage."
	default:
		return ""
	}
}

// IsEmpty reports whether the period has no duration.
func (p Period) IsEmpty() bool {
	return p.Since.Equal(p.Until)
}

// LacksSide reports whether one of the two values has logged no request, not even in the day before the period.
func (p Pair) LacksSide() bool {
	return p.Baseline.lastRequest.IsZero() || p.Candidate.lastRequest.IsZero()
}

// Label returns the verdict of one of the pair's measures for a user. It says so if a phase is worse than that.
func (p Pair) Label(verdict Verdict) string {
	isWorse := func(phase Phase) bool { return len(phase.WorseIn) > 0 }
	if (verdict == NoDifference || verdict == Better) && slices.ContainsFunc(p.Phases, isWorse) {
		return string(verdict) + " while both served"
	}
	return string(verdict)
}

// Badge returns the verdict of the pair for a user.
func (p Pair) Badge() string {
	switch label := p.Label(p.Verdict); {
	case p.Verdict == TooFewRequests && p.Period.IsSequential:
		return "different times"
	case label != string(p.Verdict):
		return label + ", slower when alone"
	default:
		return label
	}
}

// Steps yields the start of each short step of the rollout, with the totals of the baseline and the candidate.
func (p Pair) Steps() iter.Seq2[time.Time, [2]usage.Totals] {
	return func(yield func(time.Time, [2]usage.Totals) bool) {
		for _, s := range p.steps {
			totals := [2]usage.Totals{s.sides[baselineSide].usageTotals(), s.sides[candidateSide].usageTotals()}
			if s.logged() > 0 && !yield(s.since, totals) {
				return
			}
		}
	}
}

// PhaseRow describes one side in a [Phase] for a user.
type PhaseRow struct {
	Phase
	// Number counts the phases from 1. IsFirst is false for the second row of a phase.
	Number  int
	IsFirst bool
	// Label says who served, such as "both". Worse lists the worse measures, or is empty.
	Label, Worse string
	// Side's filter selects the row's requests.
	Side Side
	// Cells has a value for each of [PhaseMeasures].
	Cells []string
}

// PhaseMeasures are the columns of a table of phases.
var PhaseMeasures = []usage.Measure{usage.Requests, usage.FailureRate, usage.MedianLatency, usage.TailLatency}

var servedLabels = map[Served]string{OnlyBaseline: "only the baseline", OnlyCandidate: "only the canary", Both: "both"}

// PhaseRows returns a short table of the phases, and the number of phases that it omits. It prefers the worse phases,
// and then the latest ones.
func (p Pair) PhaseRows() (rows []PhaseRow, omitted int) {
	const maxPhases = 10

	var worse, others []int
	for i, phase := range slices.Backward(p.Phases) {
		if len(phase.WorseIn) > 0 {
			worse = append(worse, i)
		} else {
			others = append(others, i)
		}
	}
	shown := slices.Concat(worse, others)[:min(len(p.Phases), maxPhases)]
	for _, i := range slices.Sorted(slices.Values(shown)) {
		phase, isFirst := p.Phases[i], true
		for side, traffic := range []*Traffic{phase.Baseline, phase.Candidate} {
			if traffic == nil {
				continue
			}
			row := PhaseRow{Phase: phase, Number: i + 1, IsFirst: isFirst, Label: servedLabels[phase.Served]}
			row.Side = []Side{p.Baseline, p.Candidate}[side]
			row.Side.Filter.Since, row.Side.Filter.Until = phase.Since, phase.Until
			row.Worse = listNouns(p.Measures, func(m Measure) bool { return slices.Contains(phase.WorseIn, m.Name) })
			for _, measure := range PhaseMeasures {
				row.Cells = append(row.Cells, measure.Describe(traffic.totals))
			}
			rows, isFirst = append(rows, row), false
		}
	}
	return rows, len(p.Phases) - len(shown)
}
