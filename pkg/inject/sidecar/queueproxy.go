/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"context"
	"encoding/json"

	servingconfig "knative.dev/serving/pkg/apis/config"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/inject/knativeconfig"
	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// This annotation makes Knative Serving mount the pod's annotations into queue-proxy, which is how an agent in
// queue-proxy receives its arguments.
const (
	podInfoAnnotationKey = servingconfig.QueueProxyPodInfoFeatureKey
	podInfoEnabled       = string(servingconfig.Enabled)
)

// isQueueProxyConfigured reports whether Knative Serving runs any version of Sidenote's queue-proxy image.
func isQueueProxyConfigured(ctx context.Context, agentConfig *config.Agent) bool {
	return agentConfig.QueueProxyImage != "" &&
		imageRepository(knativeconfig.QueueProxyImage(ctx)) == imageRepository(agentConfig.QueueProxyImage)
}

// isQueueProxyAvailable reports whether Knative Serving runs Sidenote's queue-proxy image, and can mount the pod's
// annotations into it.
func isQueueProxyAvailable(ctx context.Context, agentConfig *config.Agent) bool {
	return isQueueProxyConfigured(ctx, agentConfig) && !config.LacksPodInfo(knativeconfig.Deployment(ctx)) &&
		servingconfig.FromContextOrDefaults(ctx).Features.QueueProxyMountPodInfo != servingconfig.Disabled
}

// FitsQueueProxy reports whether the agent can run inside queue-proxy. An agent that needs its own resources or a
// volume, for a spool, a token or a key, needs its own container.
func (a *Agent) FitsQueueProxy() bool {
	needsContainer := a.Resources != nil || a.Spool != nil || len(a.tokenProjections()) > 0 || a.MountsPseudonymKey
	return a.QueueProxyAvailable && !needsContainer
}

// CanRun reports whether an already injected agent runs in the current cluster, which the receiver describes. It
// returns false if injected is nil, or if injected needs Sidenote's queue-proxy and Knative Serving does not run that
// image.
func (a *Agent) CanRun(injected *ContainerOptions) bool {
	return injected != nil && (!injected.InQueueProxy || a.QueueProxyAvailable)
}

// addQueueProxyAnnotations adds the annotations that enable and configure the agent in queue-proxy.
func (a *Agent) addQueueProxyAnnotations(annotations map[string]string) {
	flags := a.baseFlags()
	argsJSON, _ := json.Marshal(flags.Args()) // A []string always marshals.
	annotations[bindings.AgentAnnotationKey] = string(argsJSON)
	annotations[podInfoAnnotationKey] = podInfoEnabled
}

// hasQueueProxyAgent reports whether a template enables the agent in queue-proxy.
func hasQueueProxyAgent(template *Template) bool {
	return template.Annotations[bindings.AgentAnnotationKey] != ""
}

// restorePodInfoAnnotation resets the pod info annotation to its state in userAnnotations, unless a client has changed
// it from the injected value.
func restorePodInfoAnnotation(annotations, userAnnotations map[string]string) {
	if annotations[podInfoAnnotationKey] != podInfoEnabled {
		return
	}
	if value, found := userAnnotations[podInfoAnnotationKey]; found {
		annotations[podInfoAnnotationKey] = value
	} else {
		delete(annotations, podInfoAnnotationKey)
	}
}

// DescribePlacement returns a status message that explains where the agent of a template runs. The message is empty for
// a container in a cluster without Sidenote's queue-proxy, where a container is the only option. The template must have
// an injection record with an agent.
//
// It returns an error if the template relies on Sidenote's queue-proxy and that can no longer log.
func DescribePlacement(template *Template, desired *Agent) (string, error) {
	inQueueProxy := GetInjectionRecord(template).Agent.InQueueProxy
	switch {
	case inQueueProxy && desired.ServingLacksPodInfo:
		return "", fixable.Errorf("no events are sent, because the template was created for logging in queue-proxy, and %s",
			config.NoPodInfoReason).WithRemedy("create a new Revision, which gets the sidecar")
	case inQueueProxy && !desired.QueueProxyAvailable:
		return "", fixable.Errorf("no events are sent, because Knative Serving does not run Sidenote's queue-proxy").
			WithRemedy("set queue-sidecar-image: %s in its ConfigMap config-deployment, "+
				"and queueproxy.mount-podinfo: allowed in config-features", desired.ClusterDefaults.QueueProxyImage)
	case inQueueProxy:
		return "in queue-proxy, because Knative Serving runs Sidenote's queue-proxy image", nil
	case desired.QueueProxyConfigured && desired.ServingLacksPodInfo:
		return "in a container, because " + config.NoPodInfoReason, nil
	case !desired.QueueProxyAvailable:
		return "", nil
	case desired.FitsQueueProxy():
		return "in a container until the next Revision, and then in queue-proxy", nil
	default:
		return "in a container, because it needs its own resources, a spool, a sink token or the pseudonym key", nil
	}
}
