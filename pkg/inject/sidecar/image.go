/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"slices"
	"strings"

	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
)

// RepinImage undoes a mistake of the kn CLI in incoming, which is an edit of stored. On an update without --image, kn
// keeps the running image by writing the serving container's digest into the first container (--lock-to-digest). After
// injection, the serving container is the agent, so kn replaces the model's image with the agent's. RepinImage writes
// the first container's own digest instead. getRevision returns the Revision of stored, and is called only if the first
// container gets a new digest.
//
// If the right digest is unknown, RepinImage restores the stored image and returns a warning for the user.
func RepinImage(stored, incoming *Template, getRevision func() (*servingv1.Revision, error)) (warning string) {
	agent := findAgentContainer(stored)
	if agent == nil || findAgentContainer(incoming) == nil {
		return ""
	}
	first := &incoming.Spec.Containers[0]
	storedFirst := &stored.Spec.Containers[0]
	updatedAt := incoming.Annotations[knUpdateAnnotationKey]
	if first.Image == storedFirst.Image && updatedAt != "" && updatedAt != stored.Annotations[knUpdateAnnotationKey] {
		releaseFirstPin(incoming) // The user passed the running digest to "kn --image", so keep that digest.
	}
	if first.Image == storedFirst.Image || !hasDigest(first.Image) || isAgentContainer(*first) {
		return ""
	}

	revision, err := getRevision()
	isPinned := imageRepository(first.Image) == imageRepository(agent.Image)
	if _, agentDigest := findImage(revision, agent.Name); agentDigest != "" {
		isPinned = first.Image == agentDigest
	}
	if !isPinned {
		return ""
	}
	releaseFirstPin(incoming)

	if image, digest := findImage(revision, storedFirst.Name); image == storedFirst.Image && digest != "" {
		first.Image = digest
		return ""
	}
	first.Image = storedFirst.Image
	if hasDigest(first.Image) {
		return ""
	}
	reason := "the latest Revision has no digest for it"
	if err != nil {
		reason = err.Error()
	}
	return fixable.Errorf("the image %s is not pinned, so the new Revision may run another model: %s",
		first.Image, reason).WithRemedy("give the image by its digest").Error()
}

// releaseFirstPin deletes the imagePin of the first container. The container's digest then counts as the user's choice,
// and the next change of the template does not turn it back into a tag.
func releaseFirstPin(template *Template) {
	if pins := getPins(template); len(pins) > 0 {
		pins[0] = imagePin{}
		setPins(template, pins)
	}
}

// findImage returns the image of a Revision's container, and the reference by digest to which Knative Serving has
// resolved it. Either is empty if it is unknown. revision may be nil.
func findImage(revision *servingv1.Revision, containerName string) (image, digest string) {
	if revision == nil {
		return "", ""
	}
	for _, container := range revision.Spec.Containers {
		if container.Name == containerName {
			image = container.Image
		}
	}
	for _, status := range slices.Concat(revision.Status.ContainerStatuses, revision.Status.InitContainerStatuses) {
		if status.Name == containerName {
			digest = status.ImageDigest
		}
	}
	return image, digest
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
