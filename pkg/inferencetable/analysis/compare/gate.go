/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"errors"
	"fmt"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// Gate decides whether the candidates may be rolled out: they may if it returns false and nil. An error says why it
// cannot tell.
func (c *Comparison) Gate() (isWorse bool, err error) {
	isWorse, err = c.decide()
	if !isWorse && c.sessions > 0 {
		return false, errors.New(c.describeSessions())
	}
	if err != nil && c.lacksBodies {
		return false, fmt.Errorf("%w. %s", err, emptyBodiesAdvice)
	}
	return isWorse, err
}

func (c *Comparison) decide() (isWorse bool, err error) {
	services := c.services()
	isOnResponseModel := func(condition table.Comparison) bool { return condition.Field == responseModelField }
	isDecisive := func(pair Pair) bool { return pair.Verdict == Worse && !pair.mayBeChance && !pair.isPast }
	switch {
	case slices.Contains(c.Report.By, responseModelField),
		slices.ContainsFunc(c.Report.Filter.AllConditions(), isOnResponseModel):
		return false, fmt.Errorf("failures have no %s, so they would be left out: use model instead", responseModelField)
	case len(c.Report.Unreadable) > 0:
		return false, fmt.Errorf("some files are unreadable (%d)", len(c.Report.Unreadable))
	case len(c.Pairs) == 0 && c.isNamed:
		return false, fmt.Errorf("neither %q nor %q has logged a request: check the names, the filter and the period",
			c.names[0], c.names[1])
	case len(c.Pairs) == 0:
		return false, fmt.Errorf("no service has two such values of %s: check the names, the filter and the period", c.Field)
	case c.isNamed && len(services) > 1:
		return false, fmt.Errorf("the values match several services, so add one of these filters: %s",
			strutil.JoinFirst(services, maxListedServices))
	case slices.ContainsFunc(c.Pairs, isDecisive):
		return true, nil
	case c.Pairs[0].Verdict == Worse:
		return false, fmt.Errorf("%q looks worse, which can be chance among %d services: gate it alone, with the filter %s",
			c.Pairs[0].Candidate.Value, len(services), c.Pairs[0].service)
	case c.Pairs[0].Verdict == Silent, c.Pairs[0].Verdict == TooFewRequests:
		return false, c.Pairs[0].missingEvidence()
	}
	for _, pair := range c.Pairs {
		if pair.doubt != "" && !pair.isPast {
			return false, errors.New(pair.doubt)
		}
		// If the better side is the older one, a canary is worse.
		if pair.Verdict == Better && !pair.isPast && (pair.Candidate.isEarlier || !c.isOrdered(pair)) {
			return false, fmt.Errorf("%q is better than %q, but may be the older one: name the old and the new value",
				pair.Candidate.Value, pair.Baseline.Value)
		}
	}
	return false, nil
}

// services returns the compared services as sorted filter expressions, such as "namespace=prod service=shop".
func (c *Comparison) services() []string {
	var services []string
	for _, pair := range c.Pairs {
		services = append(services, pair.service)
	}
	slices.Sort(services)
	return slices.Compact(services)
}

// missingEvidence says why a pair cannot be evaluated, and what to do about it.
func (p Pair) missingEvidence() error {
	switch {
	case p.Verdict == Silent:
		return fmt.Errorf("%s: check that its pods are ready, and that it still gets traffic", p.silence)
	case p.Baseline.whole.Logged == 0:
		return fmt.Errorf("the baseline %q has never logged a request, or none for over a day: check its name. "+
			"If it runs without the sidecar, skip the gate for this rollout", p.Baseline.Value)
	case p.Candidate.whole.Logged == 0:
		return fmt.Errorf("%q has logged no request yet, or none for over a day: "+
			"check its name, and that it is ready and gets traffic", p.Candidate.Value)
	case p.Period.IsSequential:
		return fmt.Errorf("%q and %q did not run at the same time: split the traffic between them",
			p.Baseline.Value, p.Candidate.Value)
	case p.silence != nil:
		return fmt.Errorf("too few requests ran side by side, and %s: split the traffic between them", p.silence)
	default:
		return fmt.Errorf("too few requests with a response to compare %q with %q: wait for more",
			p.Candidate.Value, p.Baseline.Value)
	}
}

// isOrdered reports whether the user's names or Knative's numbers, as in shop-00002, show that the baseline is the
// older side. Otherwise it may really be the canary.
func (c *Comparison) isOrdered(pair Pair) bool {
	earlier, later := revisionNumber(pair.Baseline.Value), revisionNumber(pair.Candidate.Value)
	return c.isNamed || (c.Field == revisionField && 0 < earlier && earlier < later)
}
