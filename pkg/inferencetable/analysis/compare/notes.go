/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

func (c *Comparison) describeSessions() string {
	return fmt.Sprintf("%s on WebSockets or gRPC streams may have failed, but the messages were not logged. "+
		"To compare only the other requests, add the filter unsplit!=(any), with quotes in a shell",
		strutil.Count(c.sessions, "session"))
}

func (c *Comparison) summarize(pair Pair) string {
	subject := fmt.Sprintf("%s %q", c.Field, pair.Candidate.Value)
	if pair.Scope != "" {
		subject += fmt.Sprintf(" of %q", pair.Scope)
	}
	if pair.LacksSide() {
		missing := pair.Candidate
		if pair.Baseline.whole.Logged == 0 {
			missing = pair.Baseline
		}
		return c.describeMissing(fmt.Sprintf("%q has logged no matching request in this period, or in the day before",
			missing.Value))
	}
	if pair.Verdict == TooFewRequests && pair.Period.IsSequential {
		return fmt.Sprintf("The %s cannot be evaluated: it ran at another time than %q.", subject, pair.Baseline.Value)
	}
	var nouns []string
	for _, m := range pair.Measures {
		if m.Verdict == pair.Verdict {
			nouns = append(nouns, m.noun)
		}
	}
	switch pair.Verdict {
	case Silent:
		return fmt.Sprintf("The %s cannot be evaluated: %s.", subject, pair.silence)
	case TooFewRequests:
		summary := fmt.Sprintf("There are too few requests with a response to compare the %s with %q.",
			subject, pair.Baseline.Value)
		if len(nouns) > 0 {
			summary += " A regression is neither shown nor ruled out in: " + strings.Join(nouns, ", ") + "."
		}
		return summary
	case NoDifference:
		return fmt.Sprintf("The %s shows no difference from %q.", subject, pair.Baseline.Value)
	}
	return fmt.Sprintf("The %s is %s than %q in: %s.",
		subject, pair.Verdict, pair.Baseline.Value, strings.Join(nouns, ", "))
}

func (c *Comparison) describeMissing(evidence string) string {
	field := c.Field
	if field == revisionField {
		field = "Revision"
	}
	return fmt.Sprintf("No such %s: %s. Check the name.", field, evidence)
}

func (p Pair) describeTolerances() string {
	var tolerances []string
	for _, m := range p.Measures {
		if m.Verdict != "" && m.tolerance > 0 {
			tolerances = append(tolerances, m.describeTolerance())
		}
	}
	return "Ruled out with 95 % confidence: " + strings.Join(tolerances, ", ") + "."
}

// Notes returns sentences on the limits of the verdicts. It does not repeat [usage.Report.Warnings].
func (c *Comparison) Notes() []string {
	var notes []string
	if c.sessions > 0 {
		notes = append(notes, c.describeSessions()+".")
	}
	if c.lacksBodies {
		notes = append(notes, emptyBodiesAdvice+".")
	}
	if len(c.Pairs) == 0 && c.isNamed {
		evidence := fmt.Sprintf("neither %.100q nor %.100q has logged a matching request in this period",
			c.names[0], c.names[1])
		return append(notes, c.describeMissing(evidence))
	}
	if len(c.Pairs) == 0 {
		return append(notes, fmt.Sprintf("There is nothing to compare: no service has two such values of %s.", c.Field))
	}
	notes = append(notes, "The verdicts treat requests as independent, "+
		"so sticky routing or a batch that fails together can cause a false one.")
	if slices.ContainsFunc(c.Pairs, func(pair Pair) bool { return pair.mayBeChance }) {
		notes = append(notes, "Each service is evaluated on its own, so among several, one can look worse by chance.")
	}
	if c.Report.Total.Cancelled+c.Report.Total.WithoutResponse > 0 {
		notes = append(notes, "The failure rate leaves out the requests that were cancelled or have no response.")
	}
	if c.hasUnknownAPI {
		notes = append(notes, "Sidenote has no decoder for this API, so errors inside a 200 response may be uncounted.")
	}
	if len(c.Report.Total.Scores) > 0 {
		notes = append(notes, "The verdicts ignore scores: compare their means yourself.")
	}
	if c.unpaired > 0 && !c.isNamed {
		notes = append(notes, fmt.Sprintf("Each %s that has only one %s is left out: %d in all.",
			strings.Join(c.Report.By[:len(c.Report.By)-1], "/"), c.Field, c.unpaired))
	}
	return notes
}
