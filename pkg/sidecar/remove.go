/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

// Remove returns the owner's template from one that a client sends, without the agent. Stored is the template before the
// change, or nil.
//
// Most clients send the owner's template itself. Others change the stored one, which has the agent: Detach applies their
// changes to what the owner gave before. It drops changes of the agent's container, which policies make, too.
func Remove(ctx context.Context, stored, arrived *Template) *Template {
	owner := arrived.DeepCopy()
	delete(owner.Annotations, bindings.RecordAnnotationKey)
	delete(owner.Annotations, bindings.BindingAnnotationKey)
	delete(owner.Annotations, bindings.AgentAnnotationKey)
	record := readRecord(arrived)
	if record == nil && stored != nil {
		// A client may leave out annotations that it doesn't know.
		record = readRecord(stored)
	}
	isInQueueProxy := record != nil && record.Agent != nil && record.Agent.InQueueProxy
	if isInQueueProxy {
		hidePodInfo(owner.Annotations, record.Template.Annotations)
	}
	if len(owner.Annotations) == 0 {
		owner.Annotations = nil
	}
	if record == nil || record.Agent == nil || isInQueueProxy {
		return owner
	}
	owner.Spec.Volumes = without(owner.Spec.Volumes, isOwnVolume)
	isAgent := func(c corev1.Container) bool { return c.Name == v1beta1.AgentContainerName }
	owner.Spec.Containers = without(owner.Spec.Containers, isAgent)
	hasContainer := agentOf(arrived) != nil
	if !hasContainer && !slices.ContainsFunc(owner.Spec.Containers, hasAddedPort(record)) {
		return owner
	}
	before := stored
	if stored == nil || arrived.Annotations[bindings.RecordAnnotationKey] != "" && arrived.Annotations[bindings.RecordAnnotationKey] != stored.Annotations[bindings.RecordAnnotationKey] {
		// It was attached elsewhere, or in the same request.
		before = ReplaceUserTemplate(arrived, &record.Template)
	}
	before, arrived = before.DeepCopy(), arrived.DeepCopy()
	if !hasContainer {
		before.Spec.Containers = without(before.Spec.Containers, isAgent)
	}
	// Serving's defaults may have changed since, and depend on the number of containers.
	ctx = apis.WithinCreate(ctx)
	before.SetDefaults(ctx)
	arrived.SetDefaults(ctx)
	for i := range owner.Spec.Containers {
		name := owner.Spec.Containers[i].Name
		was, given := containerOf(before, name), containerOf(&record.Template, name)
		if was == nil && i < len(record.Template.Spec.Containers) && containerOf(arrived, record.Template.Spec.Containers[i].Name) == nil {
			// It has another name now.
			given = &record.Template.Spec.Containers[i]
			was = containerOf(before, given.Name)
		}
		if was == nil || given == nil {
			continue
		}
		is := containerOf(arrived, name)
		owner.Spec.Containers[i] = *edited(was, is, given.DeepCopy())
		if !hasPortVariable(given) {
			// The agent added it, and follows the port that the owner declares.
			owner.Spec.Containers[i].Env = without(owner.Spec.Containers[i].Env, func(v corev1.EnvVar) bool { return v.Name == portVariable })
		}
		if agent := agentOf(before); agent != nil && repositoryOf(owner.Spec.Containers[i].Image) == repositoryOf(agent.Image) {
			// kn gives the first container the digest of the one with the port.
			owner.Spec.Containers[i].Image = given.Image
		}
	}
	return owner
}

// repositoryOf returns an image without its tag and its digest.
func repositoryOf(image string) string {
	image, _, _ = strings.Cut(image, "@")
	if tag := strings.LastIndex(image, ":"); tag > strings.LastIndex(image, "/") {
		image = image[:tag]
	}
	return image
}

// hasAddedPort tells a model that was changed beside the agent from one that its owner wrote, which can't
// have the variable.
func hasAddedPort(record *InjectionRecord) func(corev1.Container) bool {
	sidecars := make(map[string]bool)
	model, _ := ServingContainer(record.Template.Spec.Containers)
	for _, container := range record.Template.Spec.Containers {
		sidecars[container.Name] = container.Name != model.Name
	}
	return func(c corev1.Container) bool { return !sidecars[c.Name] && hasPortVariable(&c) }
}

// edited applies to a container what a client changed of another state of it.
func edited(was, is, container *corev1.Container) *corev1.Container {
	if equality.Semantic.DeepEqual(was, is) {
		return container
	}
	// What the agent took over can only be replaced.
	if len(was.Ports) == 0 && len(is.Ports) > 0 {
		container.Ports = nil
	}
	before, after := probesOf(was), probesOf(is)
	for k, probe := range probesOf(container) {
		if *before[k] == nil && *after[k] != nil {
			*probe = nil
		}
	}
	var texts [3][]byte
	for i, state := range []*corev1.Container{was, is, container} {
		// Types of Kubernetes have a JSON form and a patch.
		texts[i], _ = json.Marshal(state)
	}
	patch, err := strategicpatch.CreateTwoWayMergePatch(texts[0], texts[1], corev1.Container{})
	if err == nil {
		texts[2], err = strategicpatch.StrategicMergePatch(texts[2], patch, corev1.Container{})
	}
	result := new(corev1.Container)
	if err != nil || json.Unmarshal(texts[2], result) != nil {
		return container
	}
	return result
}
