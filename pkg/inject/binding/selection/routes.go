/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import (
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
)

// Route is how requests reach one Revision of a Knative Service.
type Route struct {
	RevisionName string
	Percent      int64
	Tags         []string
	// IsPinned is true if a traffic target names the Revision, so that a new Revision would not take its place.
	IsPinned bool
	// isOfInferenceService is true if an InferenceService owns the Knative Service. The user then sets the traffic only
	// through canaryTrafficPercent.
	isOfInferenceService bool
}

// AddTarget merges a target of a Knative Service's status.traffic into the Route of its Revision, if the target has a
// share or a tag.
func AddTarget(
	routes []Route, service metav1.Object, revisionName string, percent int64, tag string, followsLatest bool,
) []Route {
	if percent == 0 && tag == "" {
		return routes
	}
	i := slices.IndexFunc(routes, func(r Route) bool { return r.RevisionName == revisionName })
	if i < 0 {
		i = len(routes)
		owner := metav1.GetControllerOfNoCopy(service)
		isOfInferenceService := owner != nil && owner.Kind == "InferenceService"
		routes = append(routes, Route{RevisionName: revisionName, isOfInferenceService: isOfInferenceService})
	}
	routes[i].Percent += percent
	routes[i].IsPinned = routes[i].IsPinned || !followsLatest
	if tag != "" {
		routes[i].Tags = append(routes[i].Tags, tag)
	}
	return routes
}

// Source returns a phrase such as "10% of the traffic", or "the tag prev" if only a tag reaches the Revision.
func (r Route) Source() string {
	if r.Percent > 0 {
		return fmt.Sprintf("%d%% of the traffic", r.Percent)
	}
	return "the tag " + strings.Join(r.Tags, " with the tag ")
}

// Remedy returns the advice for a user whose older Revision has a missing or outdated sidecar. It never advises moving
// the traffic to the latest Revision, which may run a version of the model that the user has rejected.
func (r Route) Remedy() string {
	switch {
	case r.isOfInferenceService && r.IsPinned:
		return bindings.CanaryRedeployRemedy
	case r.isOfInferenceService:
		// This Revision is the canary, which may be held at 0% on purpose.
		return "deploy that version of the model again by digest, and keep canaryTrafficPercent"
	case r.Percent > 0:
		return bindings.RedeployRemedy
	default:
		return "remove " + r.Source() + ", or else " + bindings.RedeployRemedy
	}
}
