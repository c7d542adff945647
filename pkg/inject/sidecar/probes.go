/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

// DisabledProbes describes, in alphabetical order, the probes that injection removed from the model container because
// Knative Serving's multi-container-probing feature is disabled. It returns nil if the user accepted their removal
// with the annotation bindings.WithoutProbesAnnotationKey.
func DisabledProbes(template *Template) []string {
	record := GetInjectionRecord(template)
	if record == nil || record.Agent == nil {
		return nil
	}
	keepsProbes := record.Agent.InQueueProxy || record.Agent.MultiContainerProbing
	if keepsProbes || template.Annotations[bindings.WithoutProbesAnnotationKey] == "true" {
		return nil
	}

	model, _ := ServingContainer(record.Template.Spec.Containers)
	var probes []string
	if model.LivenessProbe != nil {
		probes = append(probes, "livenessProbe of container "+model.Name)
	}
	// A readiness probe is disabled only if it is an exec probe. Other kinds move to the sidecar.
	if model.ReadinessProbe != nil && model.ReadinessProbe.Exec != nil {
		probes = append(probes, "readinessProbe of container "+model.Name)
	}
	if model.StartupProbe != nil {
		probes = append(probes, "startupProbe of container "+model.Name)
	}
	return probes
}

// moveReadinessProbe removes the model's readiness probe and returns it for use on the agent container. queue-proxy
// runs the serving container's readiness probe, so a probe of the model's port is redirected to pass through the agent.
//
// It returns nil if the model has no readiness probe, or if it is an exec probe, which can only run in the model
// container. queue-proxy then falls back to a TCP check. Liveness and startup probes never move, because their purpose
// is to make the kubelet restart the model.
func moveReadinessProbe(model *corev1.Container, modelPort corev1.ContainerPort) *corev1.Probe {
	probe := model.ReadinessProbe
	if probe == nil || probe.Exec != nil {
		return nil
	}
	model.ReadinessProbe = nil

	port := httpOrTCPPort(probe)
	switch {
	case port != nil && port.IntVal == modelPort.ContainerPort:
		*port = intstr.FromInt32(v1beta1.AgentPort)
	case probe.GRPC != nil && probe.GRPC.Port == modelPort.ContainerPort:
		probe.GRPC.Port = v1beta1.AgentPort
	}
	return probe
}

// forwardedProbePath returns the path that queue-proxy requests for an HTTP probe of the agent's port. It is empty for
// any other probe, and for nil.
func forwardedProbePath(probe *corev1.Probe) string {
	if probe == nil || probe.HTTPGet == nil || probe.HTTPGet.Port.IntVal != v1beta1.AgentPort {
		return ""
	}
	return "/" + strings.TrimPrefix(probe.HTTPGet.Path, "/")
}

func removeProbes(container *corev1.Container) {
	container.LivenessProbe = nil
	container.ReadinessProbe = nil
	container.StartupProbe = nil
}

// resolveProbePorts replaces named and defaulted probe ports with numbers. Names and defaults stop resolving to the
// model's port once the model container no longer declares that port.
func resolveProbePorts(containers []corev1.Container, model *corev1.Container, modelPort corev1.ContainerPort) {
	for i := range containers {
		container := &containers[i]
		probes := []*corev1.Probe{container.LivenessProbe, container.ReadinessProbe, container.StartupProbe}
		for _, probe := range probes {
			if probe != nil {
				resolveProbePort(probe, container == model, modelPort)
			}
		}
	}
}

func resolveProbePort(probe *corev1.Probe, isModelProbe bool, modelPort corev1.ContainerPort) {
	if isModelProbe && probe.GRPC != nil && probe.GRPC.Port == 0 {
		probe.GRPC.Port = modelPort.ContainerPort
	}

	port := httpOrTCPPort(probe)
	if port == nil {
		return
	}
	number := port.IntValue() // Zero if the port is unset or is a name.
	isString := port.Type == intstr.String
	namesModelPort := isString && port.StrVal != "" && port.StrVal == modelPort.Name

	switch {
	case number == 0 && (isModelProbe || namesModelPort):
		*port = intstr.FromInt32(modelPort.ContainerPort)
	case number != 0 && isString:
		// The kubelet also accepts a quoted number.
		*port = intstr.FromInt(number)
	}
}

// httpOrTCPPort returns a pointer to the port of an HTTP or TCP probe, or nil for any other probe.
func httpOrTCPPort(probe *corev1.Probe) *intstr.IntOrString {
	switch {
	case probe.HTTPGet != nil:
		return &probe.HTTPGet.Port
	case probe.TCPSocket != nil:
		return &probe.TCPSocket.Port
	default:
		return nil
	}
}
