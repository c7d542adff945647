/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package knativeservice

import (
	"slices"

	"knative.dev/pkg/ptr"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

// previousTag is the traffic tag of the stable Revision during a canary rollout. KServe uses the same tag.
const previousTag = "prev"

// Rollout names the last two Revisions that were rolled out, meaning that they received 100% of the traffic. Either
// name may be empty.
type Rollout struct {
	// Latest is the most recently rolled out Revision. During a canary rollout, it is the stable Revision.
	Latest string
	// Previous is the Revision that was rolled out before Latest.
	Previous string
}

// observe returns the rollout state updated from the spec and status of the Knative Service.
func (r Rollout) observe(service *servingv1.Service) Rollout {
	if r.Latest == "" {
		// Recover the stable Revision from the traffic block, so that losing the status does not promote a canary.
		r.Latest = taggedRevision(service.Spec.Traffic, previousTag)
	}

	// The status might reflect an older spec, so the latest Revision counts as rolled out only if both the spec and the
	// status give it all traffic.
	if !slices.ContainsFunc(service.Spec.Traffic, sendsAllTrafficToLatest) {
		return r
	}
	i := slices.IndexFunc(service.Status.Traffic, sendsAllTrafficToLatest)
	if i < 0 || service.Status.Traffic[i].RevisionName == r.Latest {
		return r
	}
	return Rollout{Latest: service.Status.Traffic[i].RevisionName, Previous: r.Latest}
}

// splitTraffic returns the updated rollout state and traffic targets that send canaryPercent to the latest Revision and
// the rest to the stable one. All traffic goes to the latest Revision if canaryPercent is nil or there is no stable
// Revision. isNewTemplate is true if the caller is about to create a new latest Revision.
func (r Rollout) splitTraffic(
	canaryPercent *int64, service *servingv1.Service, isNewTemplate bool,
) (Rollout, []servingv1.TrafficTarget) {
	if canaryPercent == nil || *canaryPercent >= 100 {
		return r, allTrafficToLatest()
	}

	if !isNewTemplate && sidecar.LatestRevision(service) == r.Latest {
		// The latest Revision is already rolled out. Turn it into a canary again, and make its predecessor the stable
		// Revision.
		if r.Previous == "" {
			return r, allTrafficToLatest()
		}
		r.Latest = r.Previous
	}
	if r.Latest == "" {
		return r, allTrafficToLatest()
	}

	canary := servingv1.TrafficTarget{LatestRevision: new(true), Percent: new(*canaryPercent)}
	stable := servingv1.TrafficTarget{
		RevisionName:   r.Latest,
		LatestRevision: new(false),
		Percent:        new(100 - *canaryPercent),
		Tag:            previousTag,
	}
	return r, []servingv1.TrafficTarget{canary, stable}
}

func allTrafficToLatest() []servingv1.TrafficTarget {
	return []servingv1.TrafficTarget{{LatestRevision: new(true), Percent: new(int64(100))}}
}

func sendsAllTrafficToLatest(target servingv1.TrafficTarget) bool {
	return ptr.BoolValue(target.LatestRevision) && ptr.Int64Value(target.Percent) == 100
}

// taggedRevision returns the name of the Revision with the given traffic tag, or "" if there is none.
func taggedRevision(traffic []servingv1.TrafficTarget, tag string) string {
	for _, target := range traffic {
		if target.Tag == tag {
			return target.RevisionName
		}
	}
	return ""
}
