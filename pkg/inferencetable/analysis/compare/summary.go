/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/format"
)

// explain puts a decision into words: it sets the pair's Summary, RuledOut and obstacle.
func (c *Comparison) explain(pair *Pair, d decision) {
	subject := fmt.Sprintf("%s %q", c.Field, pair.Candidate.Value)
	if pair.Scope != "" {
		subject += fmt.Sprintf(" of %q", pair.Scope)
	}
	if pair.Baseline.firstRequest.IsZero() || pair.Candidate.firstRequest.IsZero() {
		c.explainMissingSide(pair, subject)
		return
	}

	baseline, candidate := pair.Baseline.Value, pair.Candidate.Value
	nouns := listNouns(pair.Measures, func(m Measure) bool { return m.Verdict == pair.Verdict })
	lastRequest := format.Time(pair.Candidate.lastRequest.In(c.Report.Zone()))
	var silence string
	if d.silence != nil {
		silence = fmt.Sprintf("%q has logged %s of the service's latest %s requests, and none since %s",
			candidate, format.Count(d.silence.own), format.Count(d.silence.all), lastRequest)
	}
	var sentences []string
	say := func(text string, arguments ...any) { sentences = append(sentences, fmt.Sprintf(text, arguments...)) }
	switch pair.Verdict {
	case Worse, Better:
		say("The %s is %s than %q in: %s.", subject, pair.Verdict, baseline, nouns)
	case NoDifference:
		say("The %s shows no difference from %q.", subject, baseline)
	case WorseAlone:
		say("The %s did worse while it served alone than %q had done: %s.", subject, baseline, d.setback)
		pair.obstacle = fmt.Sprintf("%q did worse while it served alone: find the cause, or roll back", candidate)
		if d.setback.isOnlyUnanswered() {
			pair.obstacle = fmt.Sprintf("requests to %q have no response: check whether they hang", candidate)
		}
	case Silent:
		say("The %s cannot be evaluated: %s.", subject, silence)
		pair.obstacle = silence + ": check that its pods are ready, and that it gets a share of the traffic"
	case TooFewRequests:
		remedy := describeRemedy(*pair, d)
		pair.obstacle = fmt.Sprintf("too few requests to compare %q with %q side by side: %s", candidate, baseline, remedy)
		if d.isSequential {
			say("The %s cannot be evaluated: it ran at another time than %q.", subject, baseline)
		} else {
			say("There are too few requests with a response to compare the %s with %q.", subject, baseline)
		}
		if nouns != "" {
			say("A regression is neither shown nor ruled out in: %s.", nouns)
		} else if d.intervals > 0 && d.intervals < minSharedIntervals {
			say("The two have shared %d of the %d intervals that a pass needs.", d.intervals, minSharedIntervals)
		}
		if !pair.isPast {
			say("For a verdict, %s.", remedy)
		}
	}

	isShown := pair.Verdict == WorseAlone || (pair.Verdict == Worse && d.isSequential)
	if d.setback != nil && !isShown {
		say("While it served alone, it did worse than %q had done: %s.", baseline, d.setback)
	}
	if d.silence != nil && pair.Verdict != Silent {
		say("%s.", silence)
	}
	if d.isQuiet && pair.Verdict != Worse && pair.obstacle == "" {
		pair.obstacle = fmt.Sprintf("%q has stopped after its baseline, at %s: check that its pods are ready and get traffic",
			candidate, lastRequest)
		// The reason for the status comes first, because the verdict alone reads like a pass.
		sentences = slices.Insert(sentences, 0, pair.obstacle+".")
	}
	pair.Summary = strings.Join(sentences, " ")
	if pair.Verdict != Worse && pair.obstacle == "" && c.sessions == 0 {
		pair.RuledOut = describeTolerances(pair.Measures)
	}
}

// describeRemedy says how a pair with too few requests can get a verdict.
func describeRemedy(pair Pair, d decision) string {
	switch {
	case d.needsSplit:
		return "split the traffic between them"
	case d.isAllOutage:
		return "wait until both fail as rarely as the baseline did before the split"
	case d.moreRequests > 0:
		return fmt.Sprintf("wait for about %s more logged requests to %q", format.Count(d.moreRequests), pair.Candidate.Value)
	case pair.steps.served() != Both:
		return "wait until the requests have had time to get a response"
	default:
		return "check why responses or durations are missing"
	}
}

// explainMissingSide explains a pair of which one side has no request in the period.
func (c *Comparison) explainMissingSide(pair *Pair, subject string) {
	missing := pair.Candidate
	pair.obstacle = fmt.Sprintf("%q has logged no request yet, or none for over a day: "+
		"check its name, and that it is ready and gets traffic", missing.Value)
	if pair.Baseline.firstRequest.IsZero() {
		missing = pair.Baseline
		pair.obstacle = fmt.Sprintf("the baseline %q has never logged a request, or none for over a day: check its name. "+
			"If it runs without the sidecar, skip the canary analysis for this rollout", missing.Value)
	}
	pair.Summary = c.describeMissing(
		fmt.Sprintf("%q has logged no matching request in this period, or in the day before", missing.Value))
	if !missing.lastRequest.IsZero() {
		evidence := fmt.Sprintf("%q has logged no request since %s",
			missing.Value, format.Time(missing.lastRequest.In(c.Report.Zone())))
		pair.Verdict, pair.Summary = Silent, fmt.Sprintf("The %s cannot be evaluated: %s.", subject, evidence)
		pair.obstacle = evidence + ": check that its pods are ready, and split the traffic between the two"
	}
}

// String lists the worse measures, as in "failure rate 100 % instead of 3 %".
func (b *setback) String() string {
	var parts []string
	for _, m := range b.measures {
		switch values := m.Describe(""); {
		case !slices.Contains(b.worseIn, m.Name):
		case m.Name == unansweredMeasure:
			parts = append(parts, values[candidateSide]+" "+m.noun)
		default:
			parts = append(parts, fmt.Sprintf("%s %s instead of %s", m.noun, values[candidateSide], values[baselineSide]))
		}
	}
	return strings.Join(parts, ", ")
}

func listNouns(measures []Measure, isListed func(Measure) bool) string {
	var nouns []string
	for _, m := range measures {
		if isListed(m) {
			nouns = append(nouns, m.noun)
		}
	}
	return strings.Join(nouns, ", ")
}

func describeTolerances(measures []Measure) string {
	var tolerances []string
	for _, m := range measures {
		if m.Verdict != "" && m.tolerance > 0 {
			tolerances = append(tolerances, m.describeTolerance())
		}
	}
	return "Ruled out with 95 % confidence: " + strings.Join(tolerances, ", ") + "."
}
