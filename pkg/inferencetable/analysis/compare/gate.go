/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package compare

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// Gate decides whether the candidates may be rolled out: they may if it returns false and nil. An error says why it
// cannot tell.
func (c *Comparison) Gate() (isWorse bool, err error) {
	isWorse, err = c.judge()
	if !isWorse && c.sessions > 0 {
		return false, errors.New(c.describeSessions())
	}
	if err != nil && c.lacksBodies {
		return false, fmt.Errorf("%w. %s", err, emptyBodiesAdvice)
	}
	return isWorse, err
}

func (c *Comparison) judge() (isWorse bool, err error) {
	services := c.services()
	isOnResponseModel := func(condition table.Comparison) bool { return condition.Field == responseModelField }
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
	case !c.isNamed: // A guess about the baseline must never pass a rollout.
		return false, errors.New("name the old and the new value")
	case len(services) > 1:
		return false, fmt.Errorf("the values match several services, so add one of these filters: %s",
			strutil.JoinFirst(services, maxListedServices))
	case c.Pairs[0].Verdict == Worse:
		return true, nil
	}
	for _, pair := range c.Pairs {
		if pair.obstacle != "" {
			return false, errors.New(pair.obstacle)
		}
	}
	return false, nil
}

// services returns the compared services as sorted filter expressions, such as "namespace=prod service=shop".
func (c *Comparison) services() []string {
	var services []string
	for _, pair := range c.Pairs {
		words := make([]string, len(pair.service))
		for i, condition := range pair.service {
			words[i] = strutil.ShellWord(condition)
		}
		services = append(services, strings.Join(words, " "))
	}
	slices.Sort(services)
	return slices.Compact(services)
}
