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

// imagePin says that Sidenote has replaced an image's tag by a digest. The annotation bindings.PinsAnnotationKey has
// one for each of userContainers, which is empty if the image is the user's own.
type imagePin struct {
	Tag    string `json:"tag,omitempty"`
	Digest string `json:"digest,omitempty"`
}

// PinImages makes template, for a Revision that Sidenote causes, run the images that stored runs. Otherwise Knative
// Serving would resolve the tags again, and a tag that has moved would release another model. A mutating webhook may
// have added containers to stored. revision is the Revision of stored, or nil. Without a digest, a tag stays.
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

// withoutPins returns a copy of template in which each image that is still as pinned has its tag again.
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
