/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package knativeservice

import (
	"slices"

	"knative.dev/pkg/ptr"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

// previousTag is the tag of the earlier Revision of a canary. KServe's is the
// same.
const previousTag = "prev"

// Rollout names the Revisions that had all of the traffic, the latest and the
// one before it. Either may be "".
type Rollout struct{ Latest, Previous string }

// observe takes over what a Knative Service shows. A Revision that has all of
// the traffic as the latest one is rolled out. The status may be of an earlier
// specification, so both must say so.
func (r Rollout) observe(live *servingv1.Service) Rollout {
	if r.Latest == "" {
		// A status that got lost must not promote a canary.
		r.Latest = previousIn(live.Spec.Traffic)
	}
	if getsAll := func(target servingv1.TrafficTarget) bool {
		return target.LatestRevision != nil && *target.LatestRevision && target.Percent != nil && *target.Percent == 100
	}; slices.ContainsFunc(live.Spec.Traffic, getsAll) {
		if i := slices.IndexFunc(live.Status.Traffic, getsAll); i >= 0 && live.Status.Traffic[i].RevisionName != r.Latest {
			return Rollout{Latest: live.Status.Traffic[i].RevisionName, Previous: r.Latest}
		}
	}
	return r
}

// split divides the traffic between the latest Revision and the one that was
// rolled out before it. Of a latest Revision that is itself rolled out, it takes
// the rest back: the one before it is rolled out then. NewTemplate says that a
// new Revision is about to be the latest one.
func (r Rollout) split(percent *int64, live *servingv1.Service, newTemplate bool) (Rollout, []servingv1.TrafficTarget) {
	if percent == nil || *percent >= 100 {
		return r, allToLatest()
	}
	if !newTemplate && sidecar.LatestRevision(live) == r.Latest {
		if r.Previous == "" {
			return r, allToLatest()
		}
		r.Latest = r.Previous
	}
	if r.Latest == "" {
		return r, allToLatest()
	}
	return r, []servingv1.TrafficTarget{
		{LatestRevision: ptr.Bool(true), Percent: ptr.Int64(*percent)},
		{RevisionName: r.Latest, LatestRevision: ptr.Bool(false), Percent: ptr.Int64(100 - *percent), Tag: previousTag},
	}
}

// allToLatest gives the latest Revision all of the traffic.
func allToLatest() []servingv1.TrafficTarget {
	return []servingv1.TrafficTarget{{LatestRevision: ptr.Bool(true), Percent: ptr.Int64(100)}}
}

// previousIn returns the name of the Revision with the tag prev, or "".
func previousIn(traffic []servingv1.TrafficTarget) string {
	if i := slices.IndexFunc(traffic, func(target servingv1.TrafficTarget) bool { return target.Tag == previousTag }); i >= 0 {
		return traffic[i].RevisionName
	}
	return ""
}
