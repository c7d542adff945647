/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// plainModel is a Deployment, a StatefulSet or a single pod to which the user has added the agent.
type plainModel struct {
	podModel
	// owner is the Deployment or the StatefulSet. It is nil for a single pod.
	owner *workload
	// template is the owner's pod template, or the pod itself.
	template *corev1.PodTemplateSpec
	// running is the pod from which args were read, or the template if no pod runs the agent.
	running *corev1.PodTemplateSpec

	args    arguments
	argErrs []error
}

// findPlainModels adds a model for each workload that has the container sidenote-agent, and belongs to neither Knative
// nor KServe.
func findPlainModels(s *Snapshot, models []*Model) []*Model {
	isNameTaken := slices.ContainsFunc(models, func(m *Model) bool { return m.hasName(s.Name) })
	owned := make(map[*corev1.Pod]bool)
	var withoutAgent []*Model

	for resource, owners := range s.workloads() {
		for _, owner := range owners {
			model := &Model{Name: owner.meta.Name, Resource: resource, Workload: owner.meta.Name}
			if isManagedPod(&owner.template.ObjectMeta) {
				continue
			}
			if !hasContainer(&owner.template.Spec, sidecarContainer) {
				withoutAgent = append(withoutAgent, model)
				continue
			}

			pods := selectPods(s, owner.selector)
			for _, pod := range pods {
				owned[pod] = true
			}
			models = append(models, newPlainModel(s, model, owner, owner.template, pods))
			isNameTaken = isNameTaken || model.hasName(s.Name)
		}
	}

	for i := range s.Pods.Items {
		pod := &s.Pods.Items[i]
		isStandalone := !owned[pod] && !isManagedPod(&pod.ObjectMeta)
		if isStandalone && hasContainer(&pod.Spec, sidecarContainer) && !hasEnded(pod) {
			model := &Model{Name: pod.Name, Resource: "pod", Workload: pod.Name}
			models = append(models, newPlainModel(s, model, nil, podAsTemplate(pod), []*corev1.Pod{pod}))
		}
	}

	// Most workloads are not models, so one without the agent is reported only if the user asks for it.
	for _, model := range withoutAgent {
		if model.hasName(s.Name) && !isNameTaken {
			model.rules = []rule{always(StepLogger, notLoggedf("its pods have no container %s", sidecarContainer).
				withRemedy("Add the sidecar under that name, as in samples/deployment."))}
			models = append(models, model)
		}
	}
	return models
}

// workloads returns the Deployments under the key "deployment", and the StatefulSets under "statefulset".
func (s *Snapshot) workloads() map[string][]*workload {
	workloads := make(map[string][]*workload)
	for i := range s.Deployments.Items {
		workloads["deployment"] = append(workloads["deployment"], deploymentWorkload(&s.Deployments.Items[i]))
	}
	for i := range s.StatefulSets.Items {
		workloads["statefulset"] = append(workloads["statefulset"], statefulSetWorkload(&s.StatefulSets.Items[i]))
	}
	return workloads
}

// isManagedPod reports whether a pod or its template belongs to Knative or KServe.
func isManagedPod(pod *metav1.ObjectMeta) bool {
	return pod.Labels[revisionLabelKey] != "" || pod.Labels[kserveLabelKey] != "" || owningLLMService(pod) != ""
}

func newPlainModel(
	s *Snapshot,
	model *Model,
	owner *workload,
	template *corev1.PodTemplateSpec,
	pods []*corev1.Pod,
) *Model {
	m := &plainModel{
		podModel: podModel{Model: model, container: sidecarContainer, pods: pods},
		owner:    owner,
		template: template,
		running:  template,
	}
	if pod := m.currentPod(); pod != nil {
		m.running = podAsTemplate(pod)
	}

	m.args = expandArguments(s.Namespace, &m.running.ObjectMeta, findContainer(&m.running.Spec, sidecarContainer))
	m.config, m.argErrs = agentconfig.Parse(m.args.values)
	m.addAgents(s, func(pod *metav1.ObjectMeta) bool { return owner != nil && isSelected(owner.selector, pod) })

	model.Settings = m.config.SettingsFor(nil)
	// Drop the attributes without a value, because the sidecar does not send them.
	maps.DeleteFunc(model.Settings.Metadata, func(_, value string) bool { return value == "" })
	model.Logger = "the sidecar's arguments"
	model.rules = []rule{
		{step: StepLogger, run: m.checkArguments},
		{step: StepAgent, run: m.checkAgent},
		{step: StepSettings, run: m.checkSettings},
	}
	return model
}

// object returns the workload, or the pod if there is no workload.
func (m *plainModel) object() metav1.Object {
	if m.owner == nil {
		return m.pods[0]
	}
	return m.owner.meta
}

// checkArguments decides whether the agent's arguments are valid and name a sink.
func (m *plainModel) checkArguments(s *Snapshot, _ *Model) []Result {
	edit := fmt.Sprintf("Correct the arguments of %s:\nkubectl -n %s edit %s %s",
		sidecarContainer, s.Namespace, m.Resource, workloadName)

	var problems []string
	for _, name := range m.args.undefined {
		problems = append(problems, fmt.Sprintf("$(%s) is not in the container's env", name))
	}
	for _, err := range m.argErrs {
		problems = append(problems, singleLine(err))
	}

	mayHaveSink := m.config.SettingsURL != "" || m.args.hides("sink", "settings", "settings-url")
	switch {
	case m.config.Settings.Sink.URL == "" && !mayHaveSink && len(problems) == 0:
		return []Result{failuref("the sidecar has no --sink").
			withRemedy("%s", edit).editing(m.object())}
	case m.config.Settings.Sink.URL == "" && !mayHaveSink:
		return []Result{failuref("the sidecar has no sink: %s", strings.Join(problems, "; ")).
			withRemedy("%s", edit).editing(m.object())}
	case len(problems) > 0:
		return []Result{warningf("%s", strings.Join(problems, "; ")).
			withRemedy("%s", edit).editing(m.object())}
	case len(m.args.hidden) > 0:
		return []Result{infof("the arguments of container %s; the value of --%s is not in the pod's spec",
			sidecarContainer, m.args.hidden[0])}
	default:
		return []Result{okf("the arguments of container %s", sidecarContainer)}
	}
}

// checkAgent decides whether every request passes an agent.
func (m *plainModel) checkAgent(s *Snapshot, _ *Model) []Result {
	if results := m.checkStartOrder(); results != nil {
		return results
	}
	if s.Pods.Err != nil {
		return []Result{unread(s.Pods.Err)}
	}
	rollout := fmt.Sprintf("Finish the rollout. If it stalls, check that --target has the model's port:\n"+
		"kubectl -n %s rollout status %s %s", s.Namespace, m.Resource, workloadName)
	if results := m.checkInjected(rollout); results != nil {
		return results
	}

	var results []Result
	if len(m.pods) == 0 {
		results = []Result{explainNoPods(s, m.owner, m.Resource, "the pod template has the sidecar")}
	} else if results = m.checkStarted(); results == nil {
		results = []Result{okf("runs as a sidecar")}
	}
	if hasFailure(results) || m.args.hides("port", "target", "listen") {
		return results
	}

	services := m.checkServices(s, m.running)
	if hasFailure(services) {
		return services
	}
	return slices.Concat(results, services, m.checkProbes(&m.template.Spec))
}

// checkStartOrder detects a deadlock when the sidecar is an init container. The kubelet never starts the model server
// if the sidecar lacks restartPolicy: Always, or has a startup probe that waits for the model server.
func (m *plainModel) checkStartOrder() []Result {
	agent := findFunc(m.template.Spec.InitContainers, func(c *corev1.Container) bool {
		return c.Name == sidecarContainer
	})
	switch {
	case agent == nil:
		return nil
	case agent.RestartPolicy == nil || *agent.RestartPolicy != corev1.ContainerRestartPolicyAlways:
		return []Result{
			failuref("the model server never starts, because it waits for the sidecar to exit").
				withRemedy("Set restartPolicy: Always on the init container %s.", sidecarContainer).editing(m.object()),
		}
	case agent.StartupProbe != nil && m.needsModel(agent.StartupProbe):
		return []Result{
			failuref("the model server never starts, because the sidecar's startupProbe waits for it").
				withRemedy("Remove the startupProbe of %s, or make it a readinessProbe.", sidecarContainer).editing(m.object()),
		}
	default:
		return nil
	}
}

// needsModel reports whether a probe of the agent fails until the model server listens.
func (m *plainModel) needsModel(probe *corev1.Probe) bool {
	asksReadiness := probe.HTTPGet != nil && probe.HTTPGet.Path == "/readyz"
	return m.modelPort() >= 0 && (asksReadiness || probePort(&m.template.Spec, probe) == m.config.Port)
}

// checkSettings reports the settings that the agent follows, and the attributes that have no value.
func (m *plainModel) checkSettings(s *Snapshot, _ *Model) []Result {
	results := append(m.checkUnknownFields(), m.checkFollowed(s))
	for _, missing := range m.args.missing {
		result := warningf("the pod has no %s %s, which the sidecar's arguments refer to", missing.kind, missing.key)
		switch {
		case m.owner == nil:
			result = result.withRemedy("Create the pod again, with that %s.", missing.kind)
		case missing.lookup(m.owner.meta) != "":
			result = result.withRemedy("Move it from metadata to spec.template.metadata of the %s.", m.Resource).editing(m.object())
		default:
			result = result.withRemedy("Add it to spec.template.metadata of the %s.", m.Resource).editing(m.object())
		}
		results = append(results, result)
	}
	return results
}
