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

// DefaultAudience returns the OIDC audience that Knative Eventing assigns to the object that destination refers to:
// <group>/<kind>/<namespace>/<name> in lowercase, as in knative.dev/eventing/pkg/auth.GetAudience. It returns "" for
// URIs and for kinds in the core API group, which have no audience.
func DefaultAudience(destination duckv1.Destination) string {
	ref := destination.Ref
	if ref == nil {
		return ""
	}
	groupVersion, err := schema.ParseGroupVersion(ref.APIVersion)
	if err != nil || groupVersion.Group == "" {
		return ""
	}
	return strings.ToLower(groupVersion.Group + "/" + ref.Kind + "/" + ref.Namespace + "/" + ref.Name)
}

// PermitsAudience reports whether a token of the model's service account with this audience may be sent to destination.
// The audience must be the destination's default audience or be listed in allowedAudiences. Without this check, anyone
// who can update a sink's status could obtain the model's credentials for any service.
func PermitsAudience(destination duckv1.Destination, audience string, allowedAudiences []string) bool {
	isDefault := audience != "" && audience == DefaultAudience(destination)
	return isDefault || slices.Contains(allowedAudiences, audience)
}
