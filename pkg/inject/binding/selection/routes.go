/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
)

// Route is how requests reach one Revision of a Knative Service.
type Route struct {
	RevisionName string
	Percent      int64
	Tags         []string
	// IsPinned is true if a traffic target names the Revision, so that a new Revision would not take its place.
	IsPinned bool
}

// AddTarget merges a target of status.traffic into the Route of its Revision, if the target has a share or a tag.
func AddTarget(routes []Route, revisionName string, percent int64, tag string, followsLatest bool) []Route {
	if percent == 0 && tag == "" {
		return routes
	}
	i := slices.IndexFunc(routes, func(r Route) bool { return r.RevisionName == revisionName })
	if i < 0 {
		i = len(routes)
		routes = append(routes, Route{RevisionName: revisionName})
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

// Remedy says how to replace the sidecar of an older Revision, without moving a request to another version of the model.
func (r Route) Remedy() string {
	if r.Percent > 0 {
		return bindings.RedeployRemedy
	}
	return "remove " + r.Source() + ", or else " + bindings.RedeployRemedy
}
