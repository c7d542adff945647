/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package replay

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/payload"
	"github.com/sidenote-dev/sidenote/pkg/table/legacy"
)

// Report says what came of a replay.
type Report struct {
	Requests int `json:"requests"`
	// Outcomes has how many requests had each outcome.
	Outcomes map[string]int `json:"outcomes"`
	// ByChance is how many of the changed answers are no sign of another model: the baseline's own differ as often, for the
	// same API of the same service.
	ByChance int `json:"byChance,omitempty"`
	// Failures has how many failed for a reason, and Skipped how many weren't sent for one.
	Failures map[string]int `json:"failures,omitempty"`
	Skipped  map[string]int `json:"skipped,omitempty"`
	// Problems has how often the baseline or the judge didn't help, by the reason.
	Problems map[string]int `json:"problems,omitempty"`
	// Where has in how many answers a member changed.
	Where map[string]int `json:"where,omitempty"`
	// Numbers are the differences of measured numbers, as shares: one for each answer that has any.
	Numbers *Quantiles `json:"numbers,omitempty"`
	// LatencyMS are those of the recorded model and of the new one, in milliseconds.
	LatencyMS struct {
		Before *Quantiles `json:"before,omitempty"`
		Now    *Quantiles `json:"now,omitempty"`
	} `json:"latencyMs"`
	Tokens struct {
		Before Tokens `json:"before"`
		Now    Tokens `json:"now"`
	} `json:"tokens"`
	// Page is where the answers are shown side by side.
	Page string `json:"page,omitempty"`
	// Worst are the answers to look at first: new failures, then those that a judge finds worse, then those that changed most.
	Worst []Finding `json:"worst,omitempty"`

	// Interrupted says why there are no more answers. It is empty if these are all.
	Interrupted string `json:"interrupted,omitempty"`

	// changed has how many answers changed for an API of a service, less those of the baseline that did.
	changed            map[[3]string]int
	apart, before, now []float64
	messages           map[string]string
	// kinds are Failures without what the model said.
	kinds map[string]int
}

// Quantiles are of some values: half of them are no greater than P50.
type Quantiles struct {
	Values int     `json:"values"`
	P50    float64 `json:"p50"`
	P99    float64 `json:"p99"`
	Max    float64 `json:"max"`
}

// Tokens are the sums of all answers.
type Tokens struct {
	Input  float64 `json:"input"`
	Output float64 `json:"output"`
}

// Finding is an answer to look at.
type Finding struct {
	ID      string  `json:"id"`
	Outcome string  `json:"outcome"`
	Changed float64 `json:"changed,omitempty"`
	Input   string  `json:"input"`
	Before  string  `json:"before"`
	Now     string  `json:"now"`
}

const (
	// most is how many answers a report shows.
	most = 10
	// maxReasons bounds the reasons and members that a report counts. A model may give each answer others.
	maxReasons = 100
)

// rank is the order in which a reader wants to see outcomes.
var rank = map[string]int{Failed: 1, Worse: 2, Changed: 3, Tie: 4, Better: 5}

// Skip counts a request that isn't sent.
func (r *Report) Skip(why string) { count(&r.Skipped, why) }

func count(reasons *map[string]int, why string) {
	if *reasons == nil {
		*reasons = make(map[string]int)
	}
	if _, known := (*reasons)[why]; !known && len(*reasons) >= maxReasons {
		why = "other"
	}
	(*reasons)[why]++
}

// Add adds an answer.
func (r *Report) Add(a Answer) {
	r.Requests++
	count(&r.Outcomes, a.Now.Outcome)
	if r.changed == nil {
		r.changed = make(map[[3]string]int)
	}
	if at := [3]string{a.Before.Namespace, a.Before.Service, string(payload.ForPath(a.Before.Path).Operation())}; a.Chance {
		r.changed[at]--
	} else if a.Changed > 0 {
		r.changed[at]++
	}
	if failure, failed := errors.AsType[*Failure](a.Why); failed {
		// The same failure may have another id in each message: the first one tells enough.
		if r.messages == nil {
			r.messages = make(map[string]string)
		}
		if _, known := r.messages[failure.Kind]; !known {
			r.messages[failure.Kind] = failure.Error()
		}
		count(&r.Failures, r.messages[failure.Kind])
		count(&r.kinds, failure.Kind)
	}
	if a.Problem != nil {
		count(&r.Problems, a.Problem.Error())
	}
	for _, member := range a.Where {
		count(&r.Where, member)
	}
	if a.Before.DurationMS != nil && a.Why == nil {
		r.before, r.now = append(r.before, float64(*a.Before.DurationMS)), append(r.now, float64(*a.Now.DurationMS))
	}
	r.Tokens.Before.add(a.Before)
	r.Tokens.Now.add(a.Now)
	if a.Number > 0 {
		r.apart = append(r.apart, a.Number)
	}
	if rank[a.Now.Outcome] == 0 {
		return
	}
	question, before := a.Before.Lines()
	_, now := a.Now.Lines()
	if a.Why != nil {
		now = a.Why.Error()
	}
	found := Finding{a.Before.CorrelationID, a.Now.Outcome, a.Changed, question, before, now}
	// Equal ones stay in the order of their requests.
	place, _ := slices.BinarySearchFunc(r.Worst, found, func(one, other Finding) int {
		return cmp.Or(cmp.Compare(rank[one.Outcome], rank[other.Outcome]), cmp.Compare(other.Changed, one.Changed), -1)
	})
	if place < most {
		r.Worst = slices.Insert(r.Worst, place, found)
		r.Worst = r.Worst[:min(len(r.Worst), most)]
	}
}

func (t *Tokens) add(x *table.Exchange) {
	for _, count := range []struct {
		to   *float64
		from *int64
	}{{&t.Input, x.InputTokens}, {&t.Output, x.OutputTokens}} {
		if count.from != nil {
			*count.to += float64(*count.from)
		}
	}
}

// Summary returns the report as JSON, without what anybody asked or answered.
func (r *Report) Summary() string {
	summary := *r
	summary.Worst, summary.Where, summary.Problems, summary.Failures = nil, nil, nil, r.kinds
	text, _ := json.Marshal(&summary) // It has numbers and texts.
	return string(text)
}

// Finish computes what needs all answers.
func (r *Report) Finish() {
	r.ByChance = r.Changed()
	for _, changed := range r.changed {
		r.ByChance -= max(changed, 0)
	}
	r.Numbers, r.LatencyMS.Before, r.LatencyMS.Now = quantilesOf(r.apart), quantilesOf(r.before), quantilesOf(r.now)
}

func quantilesOf(values []float64) *Quantiles {
	if len(values) == 0 {
		return nil
	}
	slices.Sort(values)
	// at returns the least value that a share of the values doesn't exceed.
	at := func(share float64) float64 { return values[max(int(share*float64(len(values))+0.999999)-1, 0)] }
	return &Quantiles{len(values), at(0.5), at(0.99), at(1)}
}

// Compared is how many answers both models gave, and Changed how many of them differ.
func (r *Report) Compared() int { return r.Outcomes[Same] + r.Changed() }

// Changed is how many answers differ.
func (r *Report) Changed() int {
	return r.Outcomes[Changed] + r.Outcomes[Better] + r.Outcomes[Worse] + r.Outcomes[Tie]
}

// ChangedShare is the share of the compared answers that changed, without those that did by chance.
func (r *Report) ChangedShare() float64 { return share(r.Changed()-r.ByChance, r.Compared()) }

// FailedShare is the share of the requests that failed and didn't before.
func (r *Report) FailedShare() float64 { return share(r.Outcomes[Failed], r.Requests) }

func share(of, all int) float64 { return float64(of) / float64(max(all, 1)) }

// Write writes the report for a person.
func (r *Report) Write(to io.Writer) {
	line := func(name, format string, args ...any) {
		fmt.Fprintf(to, "%-10s %s\n", name, fmt.Sprintf(format, args...))
	}
	line("requests", "%d, %d new failures (%d also failed before)", r.Requests, r.Outcomes[Failed], r.Outcomes[FailedBefore])
	for i, why := range byCount(r.Failures) {
		line([]string{"failures", ""}[min(i, 1)], "%d × %s", r.Failures[why], why)
	}
	for i, why := range byCount(r.Skipped) {
		line([]string{"skipped", ""}[min(i, 1)], "%d × %s", r.Skipped[why], why)
	}
	chance := ""
	if r.ByChance > 0 {
		chance = fmt.Sprintf(", excluding %d attributed to baseline noise", r.ByChance)
	}
	line("outputs", "%d unchanged, %d changed (%s%s)", r.Outcomes[Same], r.Changed(), percent(r.ChangedShare()), chance)
	if r.Outcomes[New] > 0 {
		line("", "%d have no recorded output to compare with", r.Outcomes[New])
	}
	for i, why := range byCount(r.Problems) {
		line([]string{"problems", ""}[min(i, 1)], "%d × %s", r.Problems[why], why)
	}
	if judged := r.Outcomes[Better] + r.Outcomes[Worse] + r.Outcomes[Tie]; judged > 0 {
		line("judge", "better %d, worse %d, tie %d", r.Outcomes[Better], r.Outcomes[Worse], r.Outcomes[Tie])
	}
	if len(r.Where) > 0 {
		var members []string
		for _, member := range byCount(r.Where)[:min(len(r.Where), 5)] {
			members = append(members, fmt.Sprintf("%s (%d)", member, r.Where[member]))
		}
		line("changed", "%s. Use --ignore to exclude IDs and timestamps", strings.Join(members, ", "))
	}
	if r.Numbers != nil {
		line("numbers", "median difference %s, maximum %s, in %d outputs", percent(r.Numbers.P50), percent(r.Numbers.Max), r.Numbers.Values)
	}
	if before, now := r.LatencyMS.Before, r.LatencyMS.Now; now != nil {
		line("latency", "p50 %.0f ms (%.0f before), p99 %.0f ms (%.0f before)", now.P50, before.P50, now.P99, before.P99)
	}
	if before, now := r.Tokens.Before, r.Tokens.Now; before != now {
		line("tokens", "%.0f in (%.0f before), %.0f out (%.0f before)", now.Input, before.Input, now.Output, before.Output)
	}
	if r.Page != "" {
		line("web UI", "%s", r.Page)
	}
	if len(r.Worst) > 0 {
		fmt.Fprintln(to, "\nTop differences:")
	}
	for _, found := range r.Worst {
		label := found.Outcome
		if label == Changed {
			label = percent(found.Changed)
		}
		fmt.Fprintf(to, "\n%-7s %s\n        before  %s\n        now     %s\n", label, found.Input, found.Before, found.Now)
	}
}

// byCount returns reasons, the most frequent one first.
func byCount(reasons map[string]int) []string {
	return slices.SortedFunc(maps.Keys(reasons), func(a, b string) int { return cmp.Or(cmp.Compare(reasons[b], reasons[a]), cmp.Compare(a, b)) })
}

func percent(share float64) string {
	switch p := 100 * share; {
	case p == 0 || p >= 10:
		return fmt.Sprintf("%.0f%%", p)
	case p < 0.01:
		return "<0.01%"
	default:
		return fmt.Sprintf("%.2g%%", p)
	}
}
