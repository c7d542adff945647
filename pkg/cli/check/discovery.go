/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"fmt"
	"net/url"
	"path"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/kube"
)

// readVersions returns the versions that the cluster serves of each API group.
func (c *collector) readVersions() (map[string][]string, error) {
	var body metav1.APIGroupList
	if err := c.read(c.ctx, "/apis", nil, &body); err != nil {
		return nil, err
	}
	versions := map[string][]string{"": {"v1"}}
	for _, group := range body.Groups {
		versions[group.Name] = nil
		for _, version := range group.Versions {
			versions[group.Name] = append(versions[group.Name], version.Version)
		}
	}
	return versions, nil
}

// lacksGroup reports whether the cluster is known not to have an API group.
func (c *collector) lacksGroup(group string) bool {
	versions, err := c.versions()
	_, hasGroup := versions[group]
	return err == nil && !hasGroup
}

// listServed lists a resource in its version, or else in another that the cluster serves. isAbsent is true only if
// discovery confirms that the resource is not installed, because a proxy can answer 404 too.
func listServed[T any](c *collector, r resource, namespace string, query url.Values) (items []T, isAbsent bool, _ error) {
	items, err := kube.List[T](c.ctx, c.read, r.path(namespace, ""), query)
	if !apierrors.IsNotFound(err) {
		// The API server checks rights first, so it can answer 403 for a resource that is not installed.
		return items, apierrors.IsForbidden(err) && c.lacksGroup(r.group), err
	}

	versions, discoveryErr := c.versions()
	if discoveryErr != nil {
		return nil, false, fmt.Errorf("read the cluster's APIs at /apis: %w", discoveryErr)
	}
	var unexplained error
	for _, version := range versions[r.group] {
		served := resource{r.group, version, r.plural}
		if version != r.version {
			if items, err := kube.List[T](c.ctx, c.read, served.path(namespace, ""), query); !apierrors.IsNotFound(err) {
				return items, false, err
			}
		}
		if !c.lacksResource(served) {
			unexplained = err
		}
	}
	return nil, unexplained == nil, unexplained
}

// lacksResource reports whether a version of an API group is known not to have a resource.
func (c *collector) lacksResource(r resource) bool {
	var body metav1.APIResourceList
	err := c.read(c.ctx, path.Dir(r.path("", "")), nil, &body)
	isListed := func(listed metav1.APIResource) bool { return listed.Name == r.plural }
	return err == nil && !slices.ContainsFunc(body.APIResources, isListed)
}
