/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// ReportCannotRedact adds a problem if an injected agent omits all bodies, because it is too old for the desired
// restrictions (see agentconfig.PayloadRestricted). name is as in FindMismatch. remedy says how to get a new Revision.
//
// It is no mismatch, because an administrator's new rule must not restart any model.
func ReportCannotRedact(name, remedy string, injected *ContainerOptions, desired *Agent, problems v1beta1.Problems) {
	if !desired.Settings.NeedsRedactingAgent() || !desired.CanRun(injected) {
		return
	}
	restriction := "redact"
	if desired.Settings.Redact.IsZero() {
		restriction = "a second payloadOptOutHeader"
	}

	switch {
	case injected.InQueueProxy && !desired.QueueProxyCurrent:
		problems.Add(v1beta1.AgentCurrent, v1beta1.ReasonCannotRedact,
			fixable.Errorf("the sidecars of %s run in the queue-proxy of another release, and send no bodies "+
				"if that is too old for %s", name, restriction).
				WithRemedy("set queue-sidecar-image: %s in Knative Serving's ConfigMap config-deployment",
					desired.ClusterDefaults.QueueProxyImage))
	case !injected.InQueueProxy && !injected.CanRedact:
		problems.Add(v1beta1.AgentCurrent, v1beta1.ReasonCannotRedact,
			fixable.Errorf("the sidecars of %s are too old for %s, and send no bodies, except that a new pod sends them "+
				"unchanged until it has its settings", name, restriction).WithRemedy("%s", remedy))
	}
}
