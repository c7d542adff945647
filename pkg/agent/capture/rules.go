/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"sync"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/payload/redaction"
)

// ruleCounter counts the events that each rule for redaction has changed. It is safe for concurrent use.
type ruleCounter struct {
	mu     sync.Mutex
	counts map[redaction.Rule]uint64
}

// setRules starts each new rule at 0, so that one which never matches is visible. It forgets the rules that have ended.
func (c *ruleCounter) setRules(rules []redaction.Rule) {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := make(map[redaction.Rule]uint64, len(rules))
	for _, rule := range rules {
		counts[rule] = c.counts[rule]
	}
	c.counts = counts
}

func (c *ruleCounter) count(rule redaction.Rule) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, isCurrent := c.counts[rule]; isCurrent {
		c.counts[rule]++
	}
}

func (c *ruleCounter) snapshot() admin.RuleCounts {
	c.mu.Lock()
	defer c.mu.Unlock()
	byType := make(admin.RuleCounts)
	for rule, count := range c.counts {
		if byType[rule.Type] == nil {
			byType[rule.Type] = make(map[string]uint64)
		}
		byType[rule.Type][rule.Name] = count
	}
	return byType
}
