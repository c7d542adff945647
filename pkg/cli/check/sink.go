/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize/english"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

var unknownSink = skippedf("no readable object specifies the sink")

// needsSink skips a step if the model's sink is unknown.
func needsSink(run func(*Snapshot, *Model) []Result) func(*Snapshot, *Model) []Result {
	return func(s *Snapshot, m *Model) []Result {
		if m.SinkRef == nil && m.Settings.Sink.URL == "" {
			return []Result{unknownSink}
		}
		return run(s, m)
	}
}

// checkSink decides whether the agent has a sink that can receive events. A Broker and a table server have their own
// steps.
func checkSink(s *Snapshot, m *Model) []Result {
	if m.Settings.Sink.URL == agentconfig.Stdout {
		return []Result{okf("the sidecar's log (stdout)")}
	}

	sink := s.sinkDestination(m)
	found := okf("%s", s.describe(sink))
	switch {
	case sink.kind == kindBroker:
		// The step "broker" reports a missing Broker, so do not repeat the controller's message here.
		if hasFailure(checkBroker(s, m)) {
			return []Result{infof("%s", found.Message)}
		}
	case sink.kind != "":
		found = checkReceiver(s, sink, s.describe(sink))
	case sink.origin != "":
		found = infof("%s, which is not a Service of this cluster", sink.origin)
	default:
		found = unknownSink
	}

	if problem := findProblem(m.problems, v1beta1.SinkResolved); problem != nil && found.Status != Failure {
		result := problemResult(Failure, problem)
		result.Remedy = cmp.Or(result.Remedy, "Correct the sink in "+m.Logger+".")
		return []Result{result}
	}
	// If a sidecar's status is available, the step "delivery" shows whether the sink works.
	hasAnswered := slices.ContainsFunc(m.Agents, func(agent *Agent) bool { return agent.Status != nil })
	if found.Status != Failure && slices.Contains(m.truncated, v1beta1.SinkResolved) && !hasAnswered {
		return []Result{found, m.explainTruncated()}
	}
	return []Result{found}
}

// checkReceiver checks that the Service or Knative Service of a sink or a subscriber can receive events. name is what
// the result's message calls the destination.
func checkReceiver(s *Snapshot, d destination, name string) Result {
	objects := s.objectsIn(d.namespace)
	switch d.kind {
	case kindService:
		return checkService(s, objects, d, name)
	case kindKnativeService:
		return checkKnativeService(objects, d, name)
	case "":
		return infof("%s is not a Service of this cluster, and was not checked", name)
	default:
		return infof("%s was not checked: only Services are", name)
	}
}

func checkService(s *Snapshot, objects *NamespaceObjects, d destination, name string) Result {
	service := findNamed(objects.Services.Items, d.name)
	if service == nil {
		// Do not report the Service as missing if either list is unreadable. It could be a Knative Service.
		if err := cmp.Or(objects.Services.Err, objects.KnativeServices.Err); err != nil {
			return unread(err)
		}
		if isKnativeRoute(objects, d.name) {
			return infof("%s belongs to a Knative Service, and was not checked", name)
		}
		return failuref("%s does not exist", name).
			withRemedy("Create it, or correct the name:\nkubectl -n %s get services", d.namespace)
	}
	if service.Spec.Type == corev1.ServiceTypeExternalName {
		return infof("%s is an alias of another host, and was not checked", name)
	}

	// The name of a headless Service resolves to its pods, whose ports it need not list.
	hasPort := d.port == 0 || service.Spec.ClusterIP == corev1.ClusterIPNone ||
		slices.ContainsFunc(service.Spec.Ports, func(port corev1.ServicePort) bool { return int(port.Port) == d.port })
	if !hasPort {
		var ports []string
		for _, port := range service.Spec.Ports {
			ports = append(ports, strconv.Itoa(int(port.Port)))
		}
		return failuref("%s has no port %d", name, d.port).
			withRemedy("Use port %s in the URL.", english.WordSeries(ports, "or"))
	}
	if server := s.findTable(d); server != nil {
		return newResult(server.receiverStatus(), "%s is a table server", name)
	}
	if objects.EndpointSlices.Err != nil {
		return unread(objects.EndpointSlices.Err)
	}

	if ready := countReady(objects.EndpointSlices.Items, d.name); ready > 0 {
		return okf("%s has %s", name, strutil.Count(ready, "ready endpoint"))
	}
	result := failuref("%s has no ready endpoint", name)
	if len(service.Spec.Selector) == 0 {
		return result.withRemedy("Give the Service a selector, or an EndpointSlice.")
	}
	return result.withRemedy("Start its pods, or see why they are not ready:\nkubectl -n %s get pods -l %s",
		d.namespace, labels.Set(service.Spec.Selector))
}

// isKnativeRoute reports whether a Service could belong to a Revision or a traffic tag. The snapshot omits
// such Services.
func isKnativeRoute(objects *NamespaceObjects, name string) bool {
	return slices.ContainsFunc(objects.KnativeServices.Items, func(service KnativeService) bool {
		return slices.ContainsFunc(service.Status.Traffic, func(target TrafficTarget) bool {
			isTag := target.Tag != "" && strings.Contains(name, target.Tag) && strings.Contains(name, service.Name)
			return isTag || target.RevisionName == name
		})
	})
}

// countReady counts the ready endpoints of a Service. A pod counts once for each IP family.
func countReady(endpointSlices []discoveryv1.EndpointSlice, service string) int {
	count := 0
	for _, slice := range endpointSlices {
		if slice.Labels[discoveryv1.LabelServiceName] != service {
			continue
		}
		for _, endpoint := range slice.Endpoints {
			// Kubernetes treats an unknown state as ready.
			if ready := endpoint.Conditions.Ready; ready == nil || *ready {
				count++
			}
		}
	}
	return count
}

// checkKnativeService checks that a Knative Service exists and is routable. It needs no pods, as an event wakes it.
func checkKnativeService(objects *NamespaceObjects, d destination, name string) Result {
	if objects.KnativeServices.Err != nil {
		return unread(objects.KnativeServices.Err)
	}
	service := findNamed(objects.KnativeServices.Items, d.name)
	if service == nil {
		return failuref("%s does not exist", name).
			withRemedy("Create it, or correct the name:\nkubectl -n %s get ksvc", d.namespace)
	}

	routes := service.Status.GetCondition("RoutesReady")
	switch {
	case routes.IsTrue():
		return okf("%s is ready", name)
	case !routes.IsFalse() && len(service.Status.Traffic) > 0:
		return infof("%s is changing its routes", name)
	default:
		return failuref("%s is not ready", name).withRemedy("See why:\nkubectl -n %s describe ksvc %s", d.namespace, d.name)
	}
}
