/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/analysis/usage"
)

// soloProbability is how unlikely a run of one side's requests must be under a split, to show that it served alone.
const soloProbability = 0.001

// Served says which sides got requests in a [Phase].
type Served string

// Values of Served.
const (
	OnlyBaseline  Served = "baseline"
	OnlyCandidate Served = "candidate"
	Both          Served = "both"
)

// Phase is a part of a rollout in which only the baseline, both sides, or only the candidate served.
type Phase struct {
	Served Served    `json:"served"`
	Since  time.Time `json:"since"`
	// Until is the exclusive end.
	Until time.Time `json:"until"`
	// Baseline and Candidate are nil for a side without requests in the phase.
	Baseline  *Traffic `json:"baseline"`
	Candidate *Traffic `json:"candidate"`
	// WorseIn lists the names of the measures in which the candidate did worse alone than the baseline before it.
	WorseIn []string `json:"worse_in,omitempty"`
}

// Traffic describes the requests of one side in a [Phase], weighted by sampled_rate. An unknown value is nil.
type Traffic struct {
	Requests      int64    `json:"requests"`
	FailureRate   *float64 `json:"failure_rate"`
	DurationP50MS *float64 `json:"duration_p50_ms"`
	DurationP95MS *float64 `json:"duration_p95_ms"`

	totals usage.Totals
}

func newTraffic(s *sample) *Traffic {
	if s.totals.Logged == 0 {
		return nil
	}
	return &Traffic{
		Requests: s.totals.Requests, FailureRate: s.failureRate(), totals: s.usageTotals(),
		DurationP50MS: quantile(s.durations.histogram, 0.5), DurationP95MS: quantile(s.durations.histogram, 0.95),
	}
}

// run is a range of steps with the same label.
type run struct {
	served     Served
	start, end int
}

func findRuns(labels []Served) (runs []run) {
	for i, served := range labels {
		if i == 0 || served != labels[i-1] {
			runs = append(runs, run{served: served, start: i})
		}
		runs[len(runs)-1].end = i + 1
	}
	return runs
}

func (s steps) served() Served {
	switch {
	case s.count(ofCandidate) == 0:
		return OnlyBaseline
	case s.count(ofBaseline) == 0:
		return OnlyCandidate
	default:
		return Both
	}
}

// labelSteps says for each step whether the traffic was split. A run of one side's requests counts as split if that is
// plausible at the shares that the sides had while both served. It also returns the candidate's share.
func labelSteps(s steps) (labels []Served, share float64) {
	for i := range s {
		labels = append(labels, s[i:i+1].served())
	}
	start, end := s.span(ofCandidate)
	mixed := slices.Concat(s[start:end].mixedIntervals()...)
	if len(mixed) == 0 {
		return labels, 1
	}
	total := float64(mixed.count((*step).logged))
	share = min(float64(mixed.count(ofCandidate))/total, s[start:end].medianShare(candidateSide, 3))
	// One more interval with an even split keeps a few requests to a draining pod from making a switch look like a split.
	baselineShare := float64(mixed.count(ofBaseline)+intervalRequests/2) / (total + intervalRequests)
	baselineShare = min(baselineShare, s[start:end].medianShare(baselineSide, minServedRequests))

	chance := map[Served]float64{OnlyBaseline: 1 - share, OnlyCandidate: 1 - baselineShare}
	for _, r := range findRuns(labels) {
		if math.Pow(chance[r.served], float64(s[r.start:r.end].count((*step).logged))) >= soloProbability {
			copy(labels[r.start:], slices.Repeat([]Served{Both}, r.end-r.start))
		}
	}
	return labels, share
}

// medianShare estimates a side's share from the gaps between its requests, or returns 1 if fewer than minSteps steps
// have any. The mixed intervals overstate a share below 5 %, because each has at least one of the side's requests.
func (s steps) medianShare(side, minSteps int) float64 {
	type estimate struct {
		share    float64
		requests int
	}
	var estimates []estimate
	gap, total := 0, 0
	for _, step := range s {
		if gap += step.logged(); step.of(side) > 0 {
			estimates = append(estimates, estimate{float64(step.of(side)) / float64(gap), step.of(side)})
			gap, total = 0, total+step.of(side)
		}
	}
	if len(estimates) < minSteps {
		return 1
	}
	slices.SortFunc(estimates, func(a, b estimate) int { return cmp.Compare(a.share, b.share) })
	for seen := estimates[0].requests; 2*seen < total; seen += estimates[0].requests {
		estimates = estimates[1:]
	}
	return estimates[0].share
}

// newPhases returns the phases to show. It affects no verdict.
func newPhases(s steps, labels []Served, setbacks []setback) []Phase {
	// A share that changes in steps causes many short runs of one side, which are not worth a phase of their own.
	const minRequests, minDuration = 100, 5 * time.Second

	labels = slices.Clone(labels)
	runs := findRuns(labels)
	for i, r := range runs {
		period := s[r.start:r.end].period()
		isShort := s[r.start:r.end].count((*step).logged) < minRequests || period.Until.Sub(period.Since) < minDuration
		if isShort && i > 0 && i+1 < len(runs) && runs[i-1].served == Both && runs[i+1].served == Both {
			copy(labels[r.start:], slices.Repeat([]Served{Both}, r.end-r.start))
		}
	}
	for _, b := range setbacks {
		copy(labels[b.start:], slices.Repeat([]Served{OnlyCandidate}, b.end-b.start))
	}

	phases := []Phase{}
	for _, r := range findRuns(labels) {
		part := s[r.start:r.end]
		phase := Phase{Served: part.served(), Since: part.period().Since, Until: part.period().Until}
		phase.Baseline, phase.Candidate = newTraffic(part.sum(baselineSide)), newTraffic(part.sum(candidateSide))
		for _, m := range measures {
			isWorse := func(b setback) bool {
				return r.start <= b.start && b.end <= r.end && slices.Contains(b.worseIn, m.name)
			}
			if slices.ContainsFunc(setbacks, isWorse) {
				phase.WorseIn = append(phase.WorseIn, m.name)
			}
		}
		phases = append(phases, phase)
	}
	return phases
}
