/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
)

// checkObserved returns nil unless the controller is down, or has not processed the object's latest generation.
func (m *managedModel) checkObserved(s *Snapshot, object *metav1.ObjectMeta, status *duckv1.Status) []Result {
	if s.isDown(m.controller) {
		return []Result{blockedBy(StepController)}
	}
	if status.ObservedGeneration >= object.Generation {
		return nil
	}
	if s.Time.Sub(lastChange(object)) < reconcileGrace {
		return []Result{skippedf("%s has just changed: run the check again", m.Logger).conclude()}
	}
	return []Result{
		failuref("the controller has not processed the latest change of %s", m.Logger).
			withRemedy("See whether the controller runs, and read its log:\nkubectl -n %s logs deploy/%s --all-pods",
				s.systemNamespace(), m.controller),
	}
}

// lastChange returns when a client last wrote an object, other than its status.
func lastChange(object *metav1.ObjectMeta) time.Time {
	last := object.CreationTimestamp.Time
	for _, entry := range object.ManagedFields {
		if entry.Subresource == "" && entry.Time != nil && entry.Time.After(last) {
			last = entry.Time.Time
		}
	}
	return last
}

// checkAgent decides whether every request passes an agent.
func (m *managedModel) checkAgent(s *Snapshot, _ *Model) []Result {
	if results := m.checkPodInfo(s); results != nil {
		return results
	}
	for _, problem := range m.problems {
		// Skip NoSink here, because the step "sink" reports its cause.
		if problem.Type == bindingsv1beta1.SubjectsBound ||
			(problem.Type == v1beta1.LoggerReady && problem.Reason != v1beta1.ReasonNoSink) {
			return []Result{problemResult(Failure, &problem)}
		}
	}
	if err := cmp.Or(s.KnativeServices.Err, s.Revisions.Err); err != nil {
		return []Result{unread(err)}
	}
	if results := firstFinding(s, m.checkServing, m.checkTraffic, m.checkQueueProxy, m.checkPods); results != nil {
		return results
	}

	place, sidecar := "as a sidecar", "the sidecar"
	if m.routes[0].container == queueProxyContainer {
		place, sidecar = "in queue-proxy", "the sidecar in queue-proxy"
	} else if strings.Contains(m.agentPlace, config.NoPodInfoReason) {
		place, sidecar = place+", because "+config.NoPodInfoReason, sidecar+", because "+config.NoPodInfoReason
	}
	switch {
	case len(m.pods) == 0:
		return []Result{infof("scaled to zero; the Revision has %s", sidecar)}
	case !slices.ContainsFunc(m.Agents, (*Agent).isReady):
		return []Result{infof("starting; the Revision has %s", sidecar)}
	default:
		return []Result{okf("runs %s", place)}
	}
}

// isStarting reports whether Knative still waits for a new Revision, and has seen no failure.
func (m *managedModel) isStarting(s *Snapshot) bool {
	return m.service != nil && findFunc(m.service.Status.Conditions, (*apis.Condition).IsFalse) == nil &&
		s.Time.Sub(lastChange(&m.service.ObjectMeta)) < startGrace
}

// checkServing returns nil if the model has traffic routes, and the Revision of each route was found.
func (m *managedModel) checkServing(s *Snapshot) []Result {
	if r := findFunc(m.routes, func(r *route) bool { return r.revision == nil }); r != nil {
		return []Result{skippedf("Revision %s was not found: run the check again", r.RevisionName)}
	}
	if len(m.routes) > 0 {
		return nil
	}
	if m.isStarting(s) {
		pods := selectPods(s, &metav1.LabelSelector{MatchLabels: map[string]string{serviceLabelKey: m.Workload}})
		if results := checkStuck(pods, nil); results != nil {
			return results
		}
		return []Result{skippedf("the first Revision is starting: run the check again")}
	}

	// Conditions are ordered so that the first one that is not True best explains the failure.
	conditions := []*apis.Condition{m.readyCondition}
	if m.service != nil {
		status := &m.service.Status
		conditions = append(conditions, status.GetCondition("ConfigurationsReady"), status.GetCondition(apis.ConditionReady))
	}
	message := "no Revision serves the model"
	for _, condition := range conditions {
		if condition != nil && !condition.IsTrue() && condition.Message != "" {
			message += ": " + condition.Message
			break
		}
	}
	return []Result{
		failuref("%s", message).withRemedy("Wait for it to start, or fix the model:\nkubectl -n %s describe %s %s",
			s.Namespace, m.Resource, m.Name),
	}
}

func (m *managedModel) checkTraffic(s *Snapshot) (results []Result) {
	templateContainer, _ := findAgent(&m.service.Spec.Template)
	for _, r := range m.routes {
		result := failuref("%s goes to a Revision without the sidecar: %s", r.Source(), r.RevisionName)
		switch {
		case r.container != "":
			continue
		case r.hasForeignAgent:
			result = failuref("%s goes to a Revision whose sidecar belongs to another service, and logs nothing: %s",
				r.Source(), r.RevisionName)
			result.Remedy = sentence(r.Remedy())
		case r.lacksKey:
			result = failuref("%s goes to a Revision whose sidecar is too old to have a key, and logs nothing: %s",
				r.Source(), r.RevisionName).withRemedy("%s", m.newRevisionRemedy(r))
		case r.IsPinned || r.Percent == 0:
			result.Remedy = sentence(r.Remedy())
			if templateContainer == "" && m.agentDelay != "" {
				result.Message += "; the template has none either: " + m.agentDelay
			}
		case templateContainer == "":
			result = failuref("the running Revision has no sidecar")
			result.Remedy = sentence(cmp.Or(m.agentDelay, selection.KServeRemedy(m.service),
				"deploy the model again, so that its next Revision gets the sidecar"))
		default:
			result = result.withRemedy("The Revision with the sidecar is not ready. Wait for it, or see why:\n"+
				"kubectl -n %s describe ksvc %s", s.Namespace, workloadName)
		}
		results = append(results, result)
	}
	return results
}

// checkQueueProxy returns a skipped result if the sidecar is meant to run inside queue-proxy, but the controller's
// status does not confirm that Knative uses Sidenote's queue-proxy image. Otherwise it returns nil.
func (m *managedModel) checkQueueProxy(*Snapshot) []Result {
	templateContainer, _ := findAgent(&m.service.Spec.Template)
	if !m.needsQueueProxy() || (m.isReported && templateContainer == queueProxyContainer) {
		return nil
	}
	return []Result{
		skippedf("the sidecar needs Sidenote's queue-proxy, and no readable status says that Knative runs it"),
	}
}

func (m *managedModel) needsQueueProxy() bool {
	return slices.ContainsFunc(m.routes, func(r route) bool { return r.container == queueProxyContainer })
}

// checkPodInfo reports each Revision that was created for queue-proxy, if Knative Serving is too new for that.
func (m *managedModel) checkPodInfo(s *Snapshot) (results []Result) {
	for _, r := range m.routes {
		if r.container == queueProxyContainer && config.LacksPodInfo(s.ServingConfig.Value) {
			results = append(results,
				failuref("%s goes to Revision %s, which was created for logging in queue-proxy and logs nothing: %s",
					r.Source(), r.RevisionName, config.NoPodInfoReason).withRemedy("%s", m.newRevisionRemedy(r)))
		}
	}
	return results
}

func (m *managedModel) checkPods(s *Snapshot) []Result {
	if s.Pods.Err != nil {
		return []Result{unread(s.Pods.Err)}
	}
	return checkStuck(m.pods, m.Agents)
}

// newRevisionRemedy says how to replace the Revision of a route.
func (m *managedModel) newRevisionRemedy(r route) string {
	if r.IsPinned {
		return sentence(r.Remedy())
	}
	change := cmp.Or(selection.KServeRemedy(m.service), "change the template")
	if selection.IsOwnedBySidenote(m.service) {
		change = "set the annotation kubectl.kubernetes.io/restartedAt to a new value"
	}
	return sentence(change + ", so that a new Revision gets the current sidecar")
}
