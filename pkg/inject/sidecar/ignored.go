/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// ReportIgnoredFields adds a problem if an injected agent, which may be nil, is older than a field of a's settings, and
// reports whether it did. name refers to the agent's Revision, and remedy says how to replace that Revision.
func (a *Agent) ReportIgnoredFields(
	name string, injected *ContainerOptions, remedy string, problems v1beta1.Problems,
) bool {
	// An agent of this release knows every field, whatever its record says: queue-proxy is upgraded in place.
	if !a.IsOutdated(injected) {
		return false
	}
	fields := a.Settings.FieldsNewerThan(injected.SettingsVersion)
	if len(fields) == 0 {
		return false
	}
	if injected.InQueueProxy {
		remedy = a.QueueProxyRemedy()
	}
	problems.Add(v1beta1.AgentCurrent, v1beta1.ReasonFieldsIgnored, fixable.Errorf(
		"the sidecars of %s are outdated, and ignore %s", name, strings.Join(fields, " and ")).WithRemedy("%s", remedy))
	return true
}

// QueueProxyRemedy says how to upgrade the agents in queue-proxy.
func (a *Agent) QueueProxyRemedy() string {
	return "set queue-sidecar-image: " + a.ClusterDefaults.QueueProxyImage +
		" in Knative Serving's ConfigMap config-deployment"
}
