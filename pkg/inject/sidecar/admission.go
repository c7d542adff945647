/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"context"
	"slices"

	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
)

// Admit returns the template to store for a Knative Service that is being created or updated. stored is the current
// template, or nil on creation, and incoming is the template in the admission request. desiredAgent returns the agent
// to inject into a user's template, or nil for none.
//
// If the user's template is unchanged, the stored template is kept byte for byte, with or without an agent. So no
// Revision is created by a Sidenote upgrade, by a new binding, or by a client that resubmits its template without the
// agent. If the user's template changed, a Revision is created anyway, and it gets the currently desired agent.
//
// Admit is idempotent and has no side effects, so it is safe for webhook reinvocation and dry runs.
func Admit(ctx context.Context, stored, incoming *Template, desiredAgent func(*Template) *Agent) *Template {
	userTemplate := ExtractUserTemplate(ctx, stored, incoming)

	if stored != nil {
		if TemplatesEqual(ctx, StoredUserTemplate(ctx, stored), userTemplate) {
			// Keep the stored template if it has an injection record, even if it has no agent container. A client may
			// have removed the container while the webhook was down, and adding it back would create a Revision.
			if _, hasRecord := stored.Annotations[bindings.RecordAnnotationKey]; hasRecord {
				return stored.DeepCopy()
			}
			return userTemplate
		}
		if userTemplate.Name != "" && userTemplate.Name == stored.Name {
			// Knative Serving rejects a changed template that keeps its Revision name, so do not inject.
			return userTemplate
		}
	}

	agent := desiredAgent(userTemplate)
	if agent == nil {
		return userTemplate
	}
	template := Inject(userTemplate, agent)
	template.SetDefaults(ctx)
	if hasSameInjection(template, incoming) {
		// The webhook was reinvoked because another mutating webhook changed the injected template. Keep those changes.
		return incoming.DeepCopy()
	}
	return template
}

// ReuseRevision returns the template to store for a user's template that names an existing Revision, as in a rollback.
// Knative Serving uses that Revision again only if the specs are equal, so the result has the Revision's agent, or none
// if it had none. It returns nil if the Revision was built from another spec.
func ReuseRevision(ctx context.Context, userTemplate *Template, revision *servingv1.Revision) *Template {
	existing := &Template{ObjectMeta: revision.ObjectMeta, Spec: revision.Spec}
	existingSpec := StoredUserTemplate(ctx, existing).Spec
	if !TemplatesEqual(ctx, &Template{Spec: existingSpec}, &Template{Spec: userTemplate.Spec}) {
		return nil
	}
	record := GetInjectionRecord(existing)
	if record == nil || record.Agent == nil {
		return userTemplate
	}

	template := ReplaceUserTemplate(existing, userTemplate)
	template.Spec = *revision.Spec.DeepCopy()
	record.Template = *userTemplate // Its name, labels and annotations may differ.
	template.Annotations[bindings.RecordAnnotationKey] = record.marshal()
	setPins(template, getPins(existing))
	return template
}

// StoredUserTemplate returns the user's template that a stored template was built from.
func StoredUserTemplate(ctx context.Context, stored *Template) *Template {
	if record := GetInjectionRecord(stored); record != nil && findAgentContainer(stored) != nil {
		return &record.Template
	}
	return ExtractUserTemplate(ctx, nil, stored)
}

// hasSameInjection reports whether two templates have the same injection record and agent containers with the same
// arguments. It ignores the other container fields, which other mutating webhooks may change.
func hasSameInjection(a, b *Template) bool {
	agentA := findAgentContainer(a)
	agentB := findAgentContainer(b)
	if agentA == nil || agentB == nil {
		return false
	}
	return recordAnnotation(a) == recordAnnotation(b) && slices.Equal(agentA.Args, agentB.Args)
}
