/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// workload holds the fields of a Deployment or a StatefulSet that the checks need.
type workload struct {
	meta     *metav1.ObjectMeta
	replicas int32
	selector *metav1.LabelSelector
	template *corev1.PodTemplateSpec
	// createError is the reason why a pod could not be created, or empty. A StatefulSet does not report one.
	createError string
}

func deploymentWorkload(deployment *appsv1.Deployment) *workload {
	spec := &deployment.Spec
	w := &workload{
		meta:     &deployment.ObjectMeta,
		replicas: desiredReplicas(spec.Replicas),
		selector: spec.Selector,
		template: &spec.Template,
	}
	for _, condition := range deployment.Status.Conditions {
		if condition.Type == appsv1.DeploymentReplicaFailure && condition.Status == corev1.ConditionTrue {
			w.createError = condition.Message
		}
	}
	return w
}

func statefulSetWorkload(statefulSet *appsv1.StatefulSet) *workload {
	spec := &statefulSet.Spec
	return &workload{
		meta:     &statefulSet.ObjectMeta,
		replicas: desiredReplicas(spec.Replicas),
		selector: spec.Selector,
		template: &spec.Template,
	}
}

// desiredReplicas returns spec.replicas, which is 1 by default.
func desiredReplicas(replicas *int32) int32 {
	if replicas == nil {
		return 1
	}
	return *replicas
}

func isRunning(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodRunning && pod.DeletionTimestamp == nil
}

func hasEnded(pod *corev1.Pod) bool {
	hasExited := pod.Status.Phase == corev1.PodFailed || pod.Status.Phase == corev1.PodSucceeded
	return hasExited || pod.DeletionTimestamp != nil
}

func isPodReady(pod *corev1.Pod) bool {
	return findPodCondition(pod, corev1.PodReady, corev1.ConditionTrue) != nil
}

// findPodCondition returns the pod's condition with the given type and status, or nil.
func findPodCondition(
	pod *corev1.Pod,
	conditionType corev1.PodConditionType,
	status corev1.ConditionStatus,
) *corev1.PodCondition {
	return findFunc(pod.Status.Conditions, func(c *corev1.PodCondition) bool {
		return c.Type == conditionType && c.Status == status
	})
}

// podAsTemplate lets a pod stand in for the template that it was created from.
func podAsTemplate(pod *corev1.Pod) *corev1.PodTemplateSpec {
	return &corev1.PodTemplateSpec{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec}
}

// findContainer returns the container or init container with a name, or nil.
func findContainer(spec *corev1.PodSpec, name string) *corev1.Container {
	hasName := func(c *corev1.Container) bool { return c.Name == name }
	return cmp.Or(findFunc(spec.Containers, hasName), findFunc(spec.InitContainers, hasName))
}

func hasContainer(spec *corev1.PodSpec, name string) bool {
	return findContainer(spec, name) != nil
}

// findContainerStatus returns the status of a container or an init container, or nil.
func findContainerStatus(pod *corev1.Pod, name string) *corev1.ContainerStatus {
	hasName := func(s *corev1.ContainerStatus) bool { return s.Name == name }
	return cmp.Or(findFunc(pod.Status.ContainerStatuses, hasName), findFunc(pod.Status.InitContainerStatuses, hasName))
}

// isStuck reports whether a container waits for a reason other than a normal start.
func isStuck(status *corev1.ContainerStatus) bool {
	waiting := status.State.Waiting
	return waiting != nil && waiting.Reason != "ContainerCreating" && waiting.Reason != "PodInitializing"
}

// resolvePort returns the number of a port, or 0 if no container has that name. As for a Service, an ordinary
// container takes precedence over a native sidecar.
func resolvePort(spec *corev1.PodSpec, port intstr.IntOrString) int {
	if port.Type == intstr.Int {
		return port.IntValue()
	}
	for _, container := range slices.Concat(spec.Containers, spec.InitContainers) {
		for _, declared := range container.Ports {
			if declared.Name == port.StrVal {
				return int(declared.ContainerPort)
			}
		}
	}
	return 0
}

// probePort returns the port that a probe connects to. It returns 0 for an exec probe, and for nil.
func probePort(spec *corev1.PodSpec, probe *corev1.Probe) int {
	switch {
	case probe == nil:
		return 0
	case probe.HTTPGet != nil:
		return resolvePort(spec, probe.HTTPGet.Port)
	case probe.TCPSocket != nil:
		return resolvePort(spec, probe.TCPSocket.Port)
	case probe.GRPC != nil:
		return int(probe.GRPC.Port)
	default:
		return 0
	}
}
