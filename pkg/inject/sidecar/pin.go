/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"encoding/json"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
)

// imagePin records that Sidenote has replaced an image's tag with a digest. The annotation bindings.PinsAnnotationKey
// holds a list with one imagePin per container, in the order of userContainers. The imagePin is empty if Sidenote has
// not changed that container's image.
type imagePin struct {
	Tag    string `json:"tag,omitempty"`
	Digest string `json:"digest,omitempty"`
}

// PinImages replaces the image tags in template with the digests that stored runs. Call it when Sidenote, not the user,
// creates a Revision. Otherwise Knative Serving would resolve the tags again, and would deploy a different model if
// someone has pushed to a tag since.
//
// Containers are matched by name, because a mutating webhook may have added containers to stored. revision is the
// Revision of stored, or nil. An image whose digest is unknown keeps its tag.
//
// The injection record keeps the tags, so the user's next change resolves them again.
func PinImages(template, stored *Template, revision *servingv1.Revision) {
	containers, storedContainers := userContainers(template), userContainers(stored)
	pins := make([]imagePin, len(containers))
	for i, container := range containers {
		j := slices.IndexFunc(storedContainers, func(c *corev1.Container) bool { return c.Name == container.Name })
		if container.Name == "" && len(containers) == len(storedContainers) {
			j = i // Knative Serving has yet to name the container.
		}
		if j < 0 {
			continue
		}
		digest := storedContainers[j].Image
		if !hasDigest(digest) {
			_, digest = findImage(revision, storedContainers[j].Name)
		}
		if digest != "" && !hasDigest(containers[i].Image) {
			pins[i] = imagePin{Tag: containers[i].Image, Digest: digest}
			containers[i].Image = digest
		}
	}
	setPins(template, pins)
}

// withoutPins returns a copy of template with the pinned digests turned back into their tags. It skips an image that a
// client has changed since it was pinned.
func withoutPins(template *Template, pins []imagePin) *Template {
	template = template.DeepCopy()
	for i, container := range userContainers(template) {
		if i < len(pins) && container.Image == pins[i].Digest {
			container.Image = pins[i].Tag
		}
	}
	return template
}

// getPins returns the pins of a template. An invalid annotation counts as none.
func getPins(template *Template) []imagePin {
	var pins []imagePin
	if err := json.Unmarshal([]byte(template.Annotations[bindings.PinsAnnotationKey]), &pins); err != nil {
		return nil
	}
	return pins
}

func setPins(template *Template, pins []imagePin) {
	delete(template.Annotations, bindings.PinsAnnotationKey)
	if slices.ContainsFunc(pins, func(pin imagePin) bool { return pin.Digest != "" }) {
		pinsJSON, _ := json.Marshal(pins) // Strings always marshal.
		metav1.SetMetaDataAnnotation(&template.ObjectMeta, bindings.PinsAnnotationKey, string(pinsJSON))
	}
}

// userContainers returns pointers to the containers of a template except the agent, and then to its init containers.
func userContainers(template *Template) []*corev1.Container {
	var containers []*corev1.Container
	for _, list := range [][]corev1.Container{template.Spec.Containers, template.Spec.InitContainers} {
		for i := range list {
			if !isAgentContainer(list[i]) {
				containers = append(containers, &list[i])
			}
		}
	}
	return containers
}

// HasSameImages reports whether two user templates have the same images.
func HasSameImages(a, b *Template) bool {
	return slices.EqualFunc(userContainers(a), userContainers(b), func(a, b *corev1.Container) bool {
		return a.Image == b.Image
	})
}
