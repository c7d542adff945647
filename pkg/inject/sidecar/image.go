/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"fmt"
	"strings"

	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
)

// RepinImage corrects an image that the kn CLI has pinned in incoming, which is an edit of stored. kn overwrites the
// first container's image with the digest of the serving container, and after injection that container is the agent.
// RepinImage sets the first container's own digest instead. getRevision returns the Revision of stored, and is called
// only if the first container gets a new digest.
//
// If the right digest is unknown, RepinImage restores the stored image and returns a warning for the user.
func RepinImage(stored, incoming *Template, getRevision func() (*servingv1.Revision, error)) (warning string) {
	agent := findAgentContainer(stored)
	if agent == nil || findAgentContainer(incoming) == nil {
		return ""
	}
	first := &incoming.Spec.Containers[0]
	storedFirst := &stored.Spec.Containers[0]
	if first.Image == storedFirst.Image || !hasDigest(first.Image) || isAgentContainer(*first) {
		return ""
	}

	revision, err := getRevision()
	agentDigest := findDigest(revision, agent.Name, agent.Image)
	isPinned := first.Image == agentDigest
	if agentDigest == "" {
		isPinned = imageRepository(first.Image) == imageRepository(agent.Image)
	}
	if !isPinned {
		return ""
	}

	if digest := findDigest(revision, storedFirst.Name, storedFirst.Image); digest != "" {
		first.Image = digest
		return ""
	}
	first.Image = storedFirst.Image
	reason := "the latest Revision has no digest for it"
	if err != nil {
		reason = err.Error()
	}
	return fmt.Sprintf("the image %s is not pinned, so the new Revision may run another model: %s; to fix: "+
		"give the image by its digest", first.Image, reason)
}

// findDigest returns the reference by digest under which a Revision runs an image in the named container, or "" if that
// is unknown. revision may be nil.
func findDigest(revision *servingv1.Revision, containerName, image string) string {
	if revision != nil {
		for i, status := range revision.Status.ContainerStatuses {
			containers := revision.Spec.Containers
			isMatch := status.Name == containerName && i < len(containers) && containers[i].Image == image
			if isMatch && status.ImageDigest != "" {
				return status.ImageDigest
			}
		}
	}
	if hasDigest(image) {
		return image
	}
	return ""
}

func hasDigest(image string) bool {
	return strings.Contains(image, "@")
}

// imageRepository returns an image reference without its tag and digest.
func imageRepository(image string) string {
	image, _, _ = strings.Cut(image, "@")
	// A colon before the last slash separates the registry's port, not a tag.
	if colon := strings.LastIndex(image, ":"); colon > strings.LastIndex(image, "/") {
		return image[:colon]
	}
	return image
}
