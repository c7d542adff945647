/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"context"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
)

// Admit returns the template that a Knative Service is stored with. Stored is the one before the change, or
// nil. Wanted returns the agent of an owner's template, or nil for none.
//
// If the owner changed nothing, the stored template stays byte for byte, with its agent or without one. So
// neither a new version of Sidenote, nor a new binding, nor a client that sends its template without the
// agent creates a Revision. Otherwise there is a Revision anyway, and it gets what holds now. The result is
// the same however often it is asked for, and for a dry run.
func Admit(ctx context.Context, stored, arrived *Template, wanted func(owner *Template) *Agent) *Template {
	owner := Remove(ctx, stored, arrived)
	if stored != nil {
		before := Remove(ctx, nil, stored)
		if record := GetInjectionRecord(stored); record != nil && agentOf(stored) != nil {
			before = &record.Template
		}
		_, isRecorded := stored.Annotations[bindings.RecordAnnotationKey]
		switch {
		case !TemplatesEqual(ctx, before, owner):
		case isRecorded:
			// It may have lost its agent to a client that came while the webhook was away.
			return stored.DeepCopy()
		default:
			return owner
		}
		if owner.Name != "" && owner.Name == stored.Name {
			// Serving refuses a change without another name of the Revision.
			return owner
		}
	}
	agent := wanted(owner)
	if agent == nil {
		return owner
	}
	template := Inject(owner, agent)
	template.SetDefaults(ctx)
	if isAttached(template, arrived) {
		// The webhook is called again, because a policy has changed something of the result.
		return arrived.DeepCopy()
	}
	return template
}

// isAttached reports whether a template has the container that Attach made, apart from what a policy may change.
func isAttached(made, arrived *Template) bool {
	agent, its := agentOf(made), agentOf(arrived)
	return made.Annotations[bindings.RecordAnnotationKey] == arrived.Annotations[bindings.RecordAnnotationKey] &&
		agent != nil && its != nil && slices.Equal(agent.Args, its.Args)
}
