/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"
	duckv1 "knative.dev/pkg/apis/duck/v1"
)

// DefaultAudience returns the audience that Knative Eventing gives the object that a
// destination names (knative.dev/eventing/pkg/auth.GetAudience), or "" for one
// of Kubernetes' own kinds and for a URI, which have none.
func DefaultAudience(destination duckv1.Destination) string {
	ref := destination.Ref
	if ref == nil {
		return ""
	}
	version, err := schema.ParseGroupVersion(ref.APIVersion)
	if err != nil || version.Group == "" {
		return ""
	}
	return strings.ToLower(version.Group + "/" + ref.Kind + "/" + ref.Namespace + "/" + ref.Name)
}

// PermitsAudience reports whether a token of the model's service account for
// an audience may go to a destination: the audience is the destination's own,
// or the cluster allows it. Whoever writes the status of a sink would get a
// credential of the model's for any service otherwise.
func PermitsAudience(destination duckv1.Destination, audience string, allowed []string) bool {
	return slices.Contains(allowed, audience) || audience != "" && audience == DefaultAudience(destination)
}
