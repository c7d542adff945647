/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package knativeservice

import (
	"context"

	"k8s.io/apimachinery/pkg/api/equality"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

// DesiredService returns the Knative Service that a component is to have, and its Revisions that had all of the traffic. Live
// is the one that there is, or nil. Agent is that of a new template, or nil for none. The context carries Serving's
// configuration.
//
// Only the owner's change of the model's part, or a wish for an agent's container that there isn't, creates a Revision.
// So does another client's change of the model, which is reverted. A problem says that the client has done so again and
// again.
func DesiredService(ctx context.Context, c Component, live *servingv1.Service, agent *sidecar.Agent, problems v1beta1.Problems) (*servingv1.Service, Rollout) {
	owner := MakeTemplate(c)
	if agent != nil && sidecar.ValidateInjected(ctx, owner) == nil {
		// The model comes first: it is served without the agent, or with the one that it has.
		if err := sidecar.ValidateInjected(ctx, sidecar.Inject(owner, agent)); err != nil {
			condition, reason := v1beta1.LoggerReady, "NoAgent"
			if live != nil && sidecar.HasAgent(&live.Spec.Template) {
				condition, reason = v1beta1.AgentCurrent, "Behind"
			}
			problems.Add(condition, reason, err.Error())
			agent = nil
		}
	}
	if live == nil {
		// The Revisions of an earlier one are gone.
		return c.service(nil, sidecar.Inject(owner, agent), allToLatest()), Rollout{}
	}
	template := &live.Spec.Template
	isReverted := agent != nil && !sidecar.HasAgent(template)
	if isReverted {
		if err := sidecar.CheckRevertLoop(live, sidecar.Inject(owner, agent), c.InferenceService.UID); err != nil {
			problems.Add(v1beta1.LoggerReady, "NoAgent", err.Error())
			agent, isReverted = nil, false
		}
	}
	record, last := sidecar.GetInjectionRecord(template), c.InferenceService.Status.Components[c.Type]
	isNew := record == nil || !TemplatesEquivalent(ctx, &record.Template, owner) || agent != nil && (record.Agent == nil || !record.Agent.SameUserOptions(&agent.ContainerOptions))
	if isNew {
		template = sidecar.Inject(owner, agent)
	} else if !equality.Semantic.DeepDerivative(record.Template, *sidecar.Remove(ctx, nil, template)) {
		// Serving and policies may add to the model, and a policy may change what this controller writes.
		if err := sidecar.CheckRevertLoop(live, template, c.InferenceService.UID); err != nil {
			problems.Add(v1beta1.AgentCurrent, "ChangedAgain", err.Error())
		} else if live.Generation != last.ServiceGeneration {
			template, isReverted = sidecar.ReplaceUserTemplate(template, &record.Template), true
		}
	}
	rollout, traffic := Rollout{last.LatestRolledoutRevision, last.PreviousRolledoutRevision}.observe(live).split(c.Spec.CanaryTrafficPercent, live, isNew)
	service := c.service(live, template, traffic)
	if isReverted {
		sidecar.RecordRolloutAttempt(service, c.InferenceService.UID)
	}
	return service, rollout
}
