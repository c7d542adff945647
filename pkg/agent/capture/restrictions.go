/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package capture

import (
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// restrictPending makes the events that still wait comply with new settings.
func (c *Capture) restrictPending(settings agentconfig.State) {
	c.restrictions = new(restrictionsAfter(c.restrictions, settings))
	if c.env.OnSettings != nil {
		rules := c.restrictions.Redact.Merged()
		rules.Pseudonyms = nil // They read a few fields, and do not search the text.
		c.env.OnSettings(!rules.IsZero() && c.restrictions.Payload != agentconfig.PayloadNone)
	}
	builder := c.newBuilder(*c.restrictions)
	builder.CountRules(c.redacted.count)
	c.redacted.setRules(builder.Rules())
	c.sender.Restrict(builder)
}

// restrictionsAfter returns the settings that pending events must comply with once next has arrived. previous is the
// last result, or nil. Settings that turn logging off describe no logger, so they lift nothing.
func restrictionsAfter(previous *agentconfig.State, next agentconfig.State) agentconfig.State {
	if previous == nil || !next.Off {
		return next
	}
	restrictions, added := *previous, next.Restrictions()
	added.OmitsBodies = added.OmitsBodies || next.SinkRefused
	_ = restrictions.Restrict(added) // After an error, they allow no bodies.
	return restrictions
}
