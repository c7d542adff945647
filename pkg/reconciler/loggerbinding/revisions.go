/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/ptr"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

// revisionAgentTTL is how long the controller remembers the agent of a Revision. A Revision's agent never changes, so
// the expiry only frees memory.
const revisionAgentTTL = 24 * time.Hour

// olderRevision is a Revision that gets traffic although it does not come from the current template, as during a canary
// rollout or after a rollback.
type olderRevision struct {
	servingv1.TrafficTarget
	// agent is nil if the Revision runs without the agent.
	agent *sidecar.ContainerOptions
}

// listOlderRevisions returns the older Revisions of a Knative Service that get a share of its traffic or have a tag.
func (r *Reconciler) listOlderRevisions(ctx context.Context, service *servingv1.Service) ([]olderRevision, error) {
	var revisions []olderRevision
	for _, target := range service.Status.Traffic {
		isReachable := ptr.Int64Value(target.Percent) > 0 || target.Tag != ""
		if !isReachable || target.RevisionName == sidecar.LatestRevision(service) {
			continue
		}
		agent, err := r.getRevisionAgent(ctx, service, target.RevisionName)
		if err != nil {
			return nil, fmt.Errorf("get Revision %s/%s: %w", service.Namespace, target.RevisionName, err)
		}
		revisions = append(revisions, olderRevision{TrafficTarget: target, agent: agent})
	}
	return revisions, nil
}

// getRevisionAgent returns the agent of a Revision, or nil if the Revision has none or was deleted. It asks the API
// server, because an informer would hold every Revision that Knative retains, and few of them get traffic.
func (r *Reconciler) getRevisionAgent(
	ctx context.Context, service *servingv1.Service, name string,
) (*sidecar.ContainerOptions, error) {
	// A later generation can reuse the name of a deleted Revision.
	key := fmt.Sprintf("%s/%d/%s", service.UID, service.Generation, name)
	if agent, isCached := r.RevisionAgents.Get(key); isCached {
		return agent.(*sidecar.ContainerOptions), nil
	}

	revision, err := r.ServingClient.ServingV1().Revisions(service.Namespace).Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	var agent *sidecar.ContainerOptions
	template := &sidecar.Template{ObjectMeta: revision.ObjectMeta, Spec: revision.Spec}
	if record := sidecar.GetInjectionRecord(template); record != nil {
		agent = record.Agent
	}
	r.RevisionAgents.Set(key, agent, revisionAgentTTL)
	return agent, nil
}
