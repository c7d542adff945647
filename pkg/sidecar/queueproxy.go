/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"context"
	"encoding/json"
	"errors"

	servingconfig "knative.dev/serving/pkg/apis/config"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/knativeconfig"
)

// hasQueueProxy reports whether Knative Serving runs our queue-proxy, of any version, and may show it annotations.
func hasQueueProxy(ctx context.Context, cluster *config.Agent) bool {
	return cluster.QueueProxyImage != "" &&
		repositoryOf(knativeconfig.QueueProxyImage(ctx)) == repositoryOf(cluster.QueueProxyImage) &&
		servingconfig.FromContextOrDefaults(ctx).Features.QueueProxyMountPodInfo != servingconfig.Disabled
}

// FitsQueueProxy reports whether the agent needs no container, because Knative's queue-proxy does what it does. Only a
// container can have resources of its own and volumes.
func (a *Agent) FitsQueueProxy() bool {
	return a.HasQueueProxy && a.Resources == nil && a.Spool == nil && len(a.tokens()) == 0
}

// An annotation with this value has Knative Serving show queue-proxy the annotations of its pod.
const (
	podInfoKey = servingconfig.QueueProxyPodInfoFeatureKey
	podInfo    = string(servingconfig.Enabled)
)

// annotate tells queue-proxy what to do.
func (a *Agent) annotate(annotations map[string]string) {
	arguments := agentconfig.Default()
	arguments.Settings, arguments.SettingsURL = a.Settings, a.SettingsURL
	text, _ := json.Marshal(arguments.Args()) // They are texts.
	annotations[bindings.AgentAnnotationKey] = string(text)
	annotations[podInfoKey] = podInfo
}

// hidePodInfo gives podInfoKey the value that the owner gave, unless it has another one than annotate wrote.
func hidePodInfo(annotations, given map[string]string) {
	if annotations[podInfoKey] != podInfo {
		return
	}
	delete(annotations, podInfoKey)
	if value, found := given[podInfoKey]; found {
		annotations[podInfoKey] = value
	}
}

// DescribePlacement says where the agent of a template runs, and why. It is empty for a container in a cluster where all agents
// have one. An error says why no agent runs, and what to do.
func DescribePlacement(template *Template, next *Agent) (string, error) {
	isInQueueProxy := GetInjectionRecord(template).Agent.InQueueProxy
	switch {
	case isInQueueProxy && !next.HasQueueProxy:
		return "", errors.New("no event is sent, because Knative Serving runs another queue-proxy: in its ConfigMaps, write queue-sidecar-image: " +
			next.Config.QueueProxyImage + " into config-deployment, and queueproxy.mount-podinfo: allowed into config-features")
	case isInQueueProxy:
		return "in queue-proxy, because Knative Serving runs Sidenote's", nil
	case !next.HasQueueProxy:
		return "", nil
	case next.FitsQueueProxy():
		return "in a container until the next Revision, and then in queue-proxy", nil
	default:
		return "in a container, because of its resources, spool or sink token", nil
	}
}
