/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// podModel is a model whose agent is a container that the control plane does not manage. Its methods that return a
// slice of results return nil if they find nothing to report.
type podModel struct {
	*Model
	// container is the name of the agent's container.
	container string
	// config is what the agent's arguments say.
	config agentconfig.Config
	// unknownFields are those of the arguments and of a settings file, if that was read.
	unknownFields []string
	// pods are the model's pods, except those that have ended or are terminating.
	pods []*corev1.Pod
}

// selectPods returns the pods that a selector matches, except those that have ended or are terminating.
func selectPods(s *Snapshot, labelSelector *metav1.LabelSelector) []*corev1.Pod {
	selector, err := metav1.LabelSelectorAsSelector(labelSelector)
	if err != nil {
		return nil // The API server rejects such a selector.
	}
	var pods []*corev1.Pod
	for i := range s.Pods.Items {
		if pod := &s.Pods.Items[i]; !hasEnded(pod) && selector.Matches(labels.Set(pod.Labels)) {
			pods = append(pods, pod)
		}
	}
	return pods
}

// currentPod picks a representative pod with the sidecar: the newest ready pod, or else the newest. It returns nil if
// no pod runs the sidecar.
func (m *podModel) currentPod() *corev1.Pod {
	var newest, newestReady *corev1.Pod
	for _, pod := range m.pods {
		if !hasContainer(&pod.Spec, m.container) {
			continue
		}
		if newest == nil || newest.CreationTimestamp.Before(&pod.CreationTimestamp) {
			newest = pod
		}
		isNewer := newestReady == nil || newestReady.CreationTimestamp.Before(&pod.CreationTimestamp)
		if isNewer && isPodReady(pod) {
			newestReady = pod
		}
	}
	return cmp.Or(newestReady, newest)
}

// addAgents records the sidecars of m.pods, and of the terminating pods for which isOwn is true.
func (m *podModel) addAgents(s *Snapshot, isOwn func(*metav1.ObjectMeta) bool) {
	for _, pod := range m.pods {
		if isRunning(pod) && hasContainer(&pod.Spec, m.container) {
			m.Agents = append(m.Agents, &Agent{Pod: pod, Container: m.container, AdminPort: m.config.AdminPort})
		}
	}
	for _, pod := range s.terminatingPods {
		if isOwn(&pod.ObjectMeta) {
			m.addTerminating(&Agent{Pod: pod, Container: m.container, AdminPort: m.config.AdminPort})
		}
	}
}

// isSelected reports whether a label selector matches an object.
func isSelected(labelSelector *metav1.LabelSelector, object *metav1.ObjectMeta) bool {
	selector, err := metav1.LabelSelectorAsSelector(labelSelector)
	return err == nil && selector.Matches(labels.Set(object.Labels))
}

// checkInjected reports the pods that lack the agent.
func (m *podModel) checkInjected(remedy string) []Result {
	without := 0
	for _, pod := range m.pods {
		if !hasContainer(&pod.Spec, m.container) {
			without++
		}
	}
	if without == 0 {
		return nil
	}
	return []Result{failuref("the sidecar is missing in %s", m.countPods(without)).withRemedy("%s", remedy)}
}

// countPods returns a phrase such as "1 of 3 pods".
func (m *podModel) countPods(count int) string {
	if count == len(m.pods) {
		return "every pod"
	}
	return fmt.Sprintf("%d of %s", count, strutil.Count(len(m.pods), "pod"))
}

// checkStuck fails for the first pod that cannot start, or only warns if another pod with the sidecar is ready.
func checkStuck(pods []*corev1.Pod, agents []*Agent) []Result {
	for _, pod := range pods {
		statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
		stuck := findFunc(statuses, isStuck)
		unscheduled := findPodCondition(pod, corev1.PodScheduled, corev1.ConditionFalse)

		var result Result
		switch {
		case stuck != nil:
			result = failuref("container %s does not start: %s", stuck.Name, stuck.State.Waiting.Reason)
		case unscheduled != nil && !slices.ContainsFunc(pods, isPodReady):
			// This is a failure only if no pod is ready. Otherwise, waiting for a node or a GPU is normal.
			result = failuref("the pod is not scheduled: %s", unscheduled.Reason)
		default:
			continue
		}
		if slices.ContainsFunc(agents, func(a *Agent) bool { return a.Pod != pod && isPodReady(a.Pod) }) {
			result = warningf("%s; other pods serve", result.Message)
		}
		return []Result{result.withRemedy("See why:\nkubectl -n %s describe pod %s", pod.Namespace, pod.Name)}
	}
	return nil
}

// checkStarted reports a container that does not start, and an agent that is not ready.
func (m *podModel) checkStarted() []Result {
	if results := checkStuck(m.pods, m.Agents); results != nil {
		return results
	}

	// One ready sidecar is enough, because during a rollout the model server of a new pod may still be loading.
	isServing := slices.ContainsFunc(m.Agents, func(agent *Agent) bool {
		return agent.isReady() && (agent.Status == nil || agent.Status.Ready)
	})
	var waiting *Agent
	for _, agent := range m.Agents {
		switch status := agent.Status; {
		case status == nil || status.Ready:
		case status.LacksCertificate:
			return []Result{
				failuref("the sidecar has no valid certificate and key").
					withRemedy("Mount tls.crt and tls.key at --tls-dir."),
			}
		case !isServing && m.isModelReady(agent.Pod):
			return []Result{
				failuref("nothing listens on %s, where the sidecar expects the model server", status.Model).
					withRemedy("If the model has finished loading, %s.", m.targetRemedy()),
			}
		default:
			waiting = agent
		}
	}

	switch {
	case !isServing:
		return []Result{infof("starting; the sidecar waits for the model server on %s", m.config.Target.Host)}
	case waiting != nil:
		return []Result{
			infof("other pods serve, but nothing listens on %s in %s; if that model has finished loading, %s",
				waiting.Status.Model, waiting.Pod.Name, m.targetRemedy()),
		}
	default:
		return nil
	}
}

func (m *podModel) targetRemedy() string {
	if m.container == kserveAgentContainer {
		return "make its port the first containerPort of its container"
	}
	return "set the sidecar's --target to its port"
}

// isModelReady reports whether all containers are ready, except the agent and queue-proxy, which waits for the agent.
func (m *podModel) isModelReady(pod *corev1.Pod) bool {
	return !slices.ContainsFunc(pod.Status.ContainerStatuses, func(status corev1.ContainerStatus) bool {
		return !status.Ready && status.Name != m.container && status.Name != queueProxyContainer
	})
}

// checkProbes warns of the liveness and startup probes that use the agent's proxy port. Those probes wait behind the
// requests of a full agent.
func (m *podModel) checkProbes(spec *corev1.PodSpec) []Result {
	var results []Result
	for _, container := range slices.Concat(spec.Containers, spec.InitContainers) {
		ports := []int{probePort(spec, container.LivenessProbe), probePort(spec, container.StartupProbe)}
		if !slices.Contains(ports, m.config.Port) {
			continue
		}
		remedy := "Probe the container's own port, " + cmp.Or(listenPort(spec, container.Name), m.config.Target.Port())
		if container.Name == m.container {
			remedy = fmt.Sprintf("Probe /healthz on port %d", m.config.AdminPort)
		}
		results = append(results,
			warningf("a liveness or startup probe of container %s uses the sidecar's port %d, "+
				"so a full sidecar would get that container restarted", container.Name, m.config.Port).
				withRemedy("%s.", remedy))
	}
	return results
}

// checkServices decides whether the Services that select a pod send their requests to its agent.
func (m *podModel) checkServices(s *Snapshot, pod *corev1.PodTemplateSpec) []Result {
	services := s.objectsIn(s.Namespace).Services
	if services.Err != nil {
		return []Result{unread(services.Err)}
	}

	var served []string
	var problems, otherPorts []Result
	for i := range services.Items {
		service := &services.Items[i]
		selector := labels.SelectorFromSet(service.Spec.Selector)
		if selector.Empty() || !selector.Matches(labels.Set(pod.Labels)) {
			continue
		}
		for _, port := range service.Spec.Ports {
			switch target := resolvePort(&pod.Spec, port.TargetPort); target {
			case m.config.Port:
				served = append(served, service.Name)
			case m.modelPort():
				problems = append(problems, m.explainBypass(service, port.TargetPort))
			default:
				otherPorts = append(otherPorts, checkOtherPort(service, port)...)
			}
		}
	}

	switch {
	case len(served) > 0 && m.config.ListensOnLoopback():
		return []Result{
			failuref("the sidecar listens only on %s, where no Service reaches it", m.config.Listen).
				withRemedy("Add --listen=0.0.0.0 to its arguments."),
		}
	case len(served) > 0:
		for i := range problems {
			problems[i].Status = Warning
			problems[i] = problems[i].withRemedy("%s", m.targetPortRemedy()).
				editing(findNamed(services.Items, problems[i].Subject))
		}
	case len(problems) == 0:
		problems = []Result{
			infof("no Service targets the sidecar; only requests to the pod's port %d are logged", m.config.Port),
		}
	}
	return append(problems, otherPorts...)
}

// checkOtherPort warns if a port that bypasses the sidecar is declared as gRPC, which Triton and TensorFlow Serving
// serve beside HTTP. Other ports usually serve metrics.
func checkOtherPort(service *corev1.Service, port corev1.ServicePort) []Result {
	declared := port.Name + " " + port.TargetPort.StrVal
	if port.AppProtocol != nil {
		declared += " " + strings.ToLower(*port.AppProtocol)
	}
	if !strings.Contains(declared, "grpc") && !strings.Contains(declared, "h2c") {
		return nil
	}
	return []Result{
		warningf("the gRPC port %d of Service %s bypasses the sidecar, and is not logged", port.Port, service.Name).
			about(service.Name).
			withRemedy("A sidecar logs one port. Send the requests that must be logged to that port."),
	}
}

func (m *podModel) explainBypass(service *corev1.Service, targetPort intstr.IntOrString) Result {
	result := failuref("Service %s bypasses the sidecar: it targets the model's port %d", service.Name, m.modelPort()).
		about(service.Name)
	if targetPort.Type == intstr.String {
		return result.withRemedy("Rename the model's port %q, and give that name to the sidecar's port %d.",
			targetPort.StrVal, m.config.Port).editing(service)
	}
	return result.withRemedy("%s", m.targetPortRemedy()).editing(service)
}

func (m *podModel) targetPortRemedy() string {
	return fmt.Sprintf("Set its targetPort to %d, the sidecar's port.", m.config.Port)
}

// modelPort returns the port of the model server, or -1 if that runs in another pod.
func (m *podModel) modelPort() int {
	target := m.config.Target
	port, err := strconv.Atoi(target.Port())
	isLocal := target.Hostname() == "localhost" || net.ParseIP(target.Hostname()).IsLoopback()
	if err != nil || !isLocal {
		return -1
	}
	return port
}

// explainNoPods describes a workload that has no pod.
func explainNoPods(s *Snapshot, owner *workload, resource, scaledToZero string) Result {
	if owner.replicas == 0 {
		return infof("scaled to zero; %s", scaledToZero)
	}
	message := "no pod exists"
	if owner.createError != "" {
		// Keep only the reason, because the message starts with the random name of the pod.
		_, reason, _ := strings.Cut(owner.createError, " is forbidden: ")
		message += ": " + cmp.Or(reason, owner.createError)
	}
	return failuref("%s", message).
		withRemedy("See why:\nkubectl -n %s describe %s %s", s.Namespace, resource, workloadName)
}

// checkUnknownFields warns of unknown settings that come from outside the sidecar's arguments, such as from a file.
func (m *podModel) checkUnknownFields() []Result {
	fields := slices.Clone(m.unknownFields)
	for _, reported := range m.reportedSettings() {
		fields = append(fields, reported.UnknownFields...)
	}
	slices.Sort(fields)

	var results []Result
	for _, field := range slices.Compact(fields) {
		if !slices.Contains(m.config.UnknownFields, field) {
			results = append(results, warningf("the sidecar's settings have the %s", field).
				withRemedy("Correct it in the ConfigMap, file or variable. Until then, bodies are omitted."))
		}
	}
	return results
}
