/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"cmp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
)

const (
	// readinessPath is where the agent's admin port says whether the model accepts connections.
	readinessPath = "/readyz"
	// maxStartupSeconds is how long the agent may take to open its admin port. It is Knative's default progress deadline.
	maxStartupSeconds = 600
)

// disabledProbes describes, in alphabetical order, the probes that injection removed from the model container because
// Knative Serving's multi-container-probing feature is disabled. It returns nil if the user accepted their removal
// with the annotation bindings.WithoutProbesAnnotationKey.
func disabledProbes(template *Template) []string {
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

// moveProbes returns the readiness and startup probes of the agent container, and removes from the model the probes
// that it cannot keep. The startup probe may be nil.
//
// queue-proxy runs the serving container's readiness probe, so that probe moves to the agent. Exec, liveness and
// startup probes cannot move. Knative allows them on the model only with multi-container-probing.
func moveProbes(
	model *corev1.Container, modelPort corev1.ContainerPort, multiContainerProbing bool,
) (readiness, startup *corev1.Probe) {
	readiness = cmp.Or(model.ReadinessProbe.DeepCopy(), new(corev1.Probe))
	switch {
	case readiness.Exec == nil:
		model.ReadinessProbe = nil
	case multiContainerProbing:
		// The exec probe stays on the model, where only the kubelet can run it. But Knative's activator waits for the
		// kubelet only if the serving container has an exec probe, or any container has a startup probe
		// (getOrCreateRevisionWatcher in Knative 1.23). Give the agent a startup probe, so that the model gets no
		// requests before its exec probe has passed. See https://github.com/knative/serving/issues/11693.
		startup = &corev1.Probe{
			ProbeHandler:     adminProbeHandler("/healthz"),
			PeriodSeconds:    1,
			FailureThreshold: maxStartupSeconds,
		}
	default:
		// The exec probe is dropped, so Knative's default takes its place.
		readiness = &corev1.Probe{SuccessThreshold: 1}
	}
	redirectToAgent(readiness, modelPort)

	if !multiContainerProbing {
		model.LivenessProbe = nil
		model.ReadinessProbe = nil
		model.StartupProbe = nil
	}
	return readiness, startup
}

// redirectToAgent changes a probe of the model's port so that it checks both the agent and the model. An HTTP or gRPC
// probe goes to the agent's port, and the agent forwards it. A TCP probe of that port would succeed even while the
// model restarts. So a TCP probe, or a probe without a handler, becomes an HTTP probe of the agent's /readyz, which
// succeeds only if the agent can connect to the model.
func redirectToAgent(probe *corev1.Probe, modelPort corev1.ContainerPort) {
	switch {
	case probe.HTTPGet != nil:
		if probe.HTTPGet.Port.IntVal == modelPort.ContainerPort {
			probe.HTTPGet.Port = intstr.FromInt32(v1beta1.AgentPort)
		}
	case probe.GRPC != nil:
		if probe.GRPC.Port == modelPort.ContainerPort {
			probe.GRPC.Port = v1beta1.AgentPort
		}
	case probe.TCPSocket == nil || probe.TCPSocket.Port.IntVal == modelPort.ContainerPort:
		probe.ProbeHandler = adminProbeHandler(readinessPath)
	}
}

// redirectToModel is the inverse of redirectToAgent. It returns the model's probe for a probe of the agent container.
// original is the model's probe before injection, or nil. It supplies what redirectToAgent has replaced.
func redirectToModel(agentProbe, original *corev1.Probe) *corev1.Probe {
	probe := agentProbe.DeepCopy()
	if probe == nil {
		return nil
	}
	original = cmp.Or(original.DeepCopy(), new(corev1.Probe))

	// If the original probe had no port, leave the port unset. Knative then probes the model's port, even if the user
	// changes that port later.
	var modelPort intstr.IntOrString
	if port := httpOrTCPPort(original); port != nil {
		modelPort = *port
	}
	if get := probe.HTTPGet; get != nil && get.Port.IntVal == v1beta1.AgentAdminPort && get.Path == readinessPath {
		probe.ProbeHandler = corev1.ProbeHandler{TCPSocket: cmp.Or(original.TCPSocket, new(corev1.TCPSocketAction))}
	}
	if port := httpOrTCPPort(probe); port != nil && isAgentPort(port.IntVal) {
		*port = modelPort
	}
	if probe.GRPC != nil && probe.GRPC.Port == v1beta1.AgentPort {
		probe.GRPC.Port = cmp.Or(original.GRPC, new(corev1.GRPCAction)).Port
	}
	return probe
}

func adminProbeHandler(path string) corev1.ProbeHandler {
	return corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: path, Port: intstr.FromInt32(v1beta1.AgentAdminPort)}}
}

// forwardedProbePath returns the path that queue-proxy requests for an HTTP probe of the agent's port. It is empty for
// any other probe.
func forwardedProbePath(probe *corev1.Probe) string {
	if probe.HTTPGet == nil || probe.HTTPGet.Port.IntVal != v1beta1.AgentPort {
		return ""
	}
	return "/" + strings.TrimPrefix(probe.HTTPGet.Path, "/")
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
