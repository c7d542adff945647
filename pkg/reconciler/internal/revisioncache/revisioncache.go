/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package revisioncache finds the agents of the older Revisions to which a Knative Service routes traffic.
package revisioncache

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/cache"
	"knative.dev/pkg/ptr"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

// agentTTL is how long the controller remembers the agent of a Revision. A Revision's agent never changes, so
// the expiry only frees memory.
const agentTTL = 24 * time.Hour

// Revision is an older Knative Revision that still receives traffic, as during a canary rollout or after a rollback.
type Revision struct {
	servingv1.TrafficTarget
	// Agent is nil if the Revision runs without the agent.
	Agent *sidecar.ContainerOptions
}

// FindMismatch is sidecar.FindMismatch for the Revision's agent. It returns nil for a Revision without an agent.
func (r Revision) FindMismatch(desired *sidecar.Agent) *v1beta1.Problem {
	if r.Agent == nil {
		return nil
	}
	return sidecar.FindMismatch("Revision "+r.RevisionName, r.Agent, desired)
}

// Cache remembers the agent of each older Revision, to save API requests. It is safe for concurrent use.
type Cache struct {
	client servingclientset.Interface
	agents *cache.Expiring
}

// New returns an empty Cache. The client needs the right to get Revisions.
func New(client servingclientset.Interface) *Cache {
	return &Cache{client: client, agents: cache.NewExpiring()}
}

// ListOlder returns the older Revisions of a Knative Service that get a share of its traffic or have a tag.
func (c *Cache) ListOlder(ctx context.Context, service *servingv1.Service) ([]Revision, error) {
	var revisions []Revision
	for _, target := range service.Status.Traffic {
		isReachable := ptr.Int64Value(target.Percent) > 0 || target.Tag != ""
		if !isReachable || target.RevisionName == sidecar.LatestRevision(service) {
			continue
		}
		agent, err := c.getAgent(ctx, service, target.RevisionName)
		if err != nil {
			return nil, fmt.Errorf("get Revision %s/%s: %w", service.Namespace, target.RevisionName, err)
		}
		revisions = append(revisions, Revision{TrafficTarget: target, Agent: agent})
	}
	return revisions, nil
}

// getAgent returns the agent of a Revision, or nil if the Revision has none or was deleted. It asks the API
// server, because an informer would hold every Revision that Knative retains, and few of them get traffic.
func (c *Cache) getAgent(
	ctx context.Context, service *servingv1.Service, name string,
) (*sidecar.ContainerOptions, error) {
	// A later generation can reuse the name of a deleted Revision.
	key := fmt.Sprintf("%s/%d/%s", service.UID, service.Generation, name)
	if agent, isCached := c.agents.Get(key); isCached {
		return agent.(*sidecar.ContainerOptions), nil
	}

	revision, err := c.client.ServingV1().Revisions(service.Namespace).Get(ctx, name, metav1.GetOptions{})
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
	c.agents.Set(key, agent, agentTTL)
	return agent, nil
}
