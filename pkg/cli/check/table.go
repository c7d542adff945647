/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	// tablePortName is the container port on which a table server receives events and serves its metrics.
	tablePortName    = "events"
	defaultTablePort = 8080
	// flushGraceSeconds is how much longer than its interval a flush may take, as in the alert SidenoteTableFlushOverdue.
	flushGraceSeconds = 900
)

// tableLabels select the pods of table servers.
var tableLabels = labels.Set{nameLabelKey: "sidenote", "app.kubernetes.io/component": "table"}

// tableServer is the Deployment of a table server, with the objects of its namespace.
type tableServer struct {
	*appsv1.Deployment
	objects *NamespaceObjects
}

// tablesIn returns the table servers of a namespace.
func (s *Snapshot) tablesIn(namespace string) []*tableServer {
	objects := s.objectsIn(namespace)
	var servers []*tableServer
	for i := range objects.Deployments.Items {
		deployment := &objects.Deployments.Items[i]
		podLabels := deployment.Spec.Template.Labels
		if _, isModel := podLabels[kserveLabelKey]; hasLabels(podLabels, tableLabels) && !isModel {
			servers = append(servers, &tableServer{deployment, objects})
		}
	}
	return servers
}

// findTable returns the table server behind a destination, or nil.
func (s *Snapshot) findTable(d destination) *tableServer {
	service := findNamed(s.objectsIn(d.namespace).Services.Items, d.name)
	if d.kind != kindService || service == nil {
		return nil
	}
	for _, server := range s.tablesIn(d.namespace) {
		if hasLabels(server.Spec.Template.Labels, service.Spec.Selector) {
			return server
		}
	}
	return nil
}

// hasLabels reports whether a selector is not empty and matches.
func hasLabels(actual, selector map[string]string) bool {
	return len(selector) > 0 && labels.ValidatedSetSelector(selector).Matches(labels.Set(actual))
}

func (t *tableServer) isReady() bool { return t.Status.ReadyReplicas > 0 }

// metrics returns the table server's metrics, or nil if they were not read.
func (t *tableServer) metrics() tableMetrics {
	if read := t.objects.TableMetrics[t.Name]; read != nil && read.Err == nil {
		return *read.Value
	}
	return nil
}

// hasAuthorizedAll reports whether the table server is known to have answered no event with 401 or 403.
func (t *tableServer) hasAuthorizedAll() bool {
	return t.metrics() != nil && t.metrics().total("events_unauthorized_total") == 0
}

// receiverStatus returns OK if the server is ready, and otherwise Info, because the step "table" reports the failure.
func (t *tableServer) receiverStatus() Status {
	if t.isReady() {
		return OK
	}
	return Info
}

// pod returns the table server's pod, a ready one if there are several, or nil.
func (t *tableServer) pod() *corev1.Pod {
	isOwn := func(pod *corev1.Pod) bool {
		return !hasEnded(pod) && hasLabels(pod.Labels, t.Spec.Template.Labels)
	}
	isReady := func(pod *corev1.Pod) bool { return isOwn(pod) && isPodReady(pod) }
	return cmp.Or(findFunc(t.objects.Pods.Items, isReady), findFunc(t.objects.Pods.Items, isOwn))
}

// port returns the container port for events.
func (t *tableServer) port() int {
	return cmp.Or(resolvePort(&t.Spec.Template.Spec, intstr.FromString(tablePortName)), defaultTablePort)
}

// tableMetrics maps a series to its value. A series is written as on /metrics, without the prefix sidenote_table_.
type tableMetrics map[string]float64

func parseTableMetrics(exposition string) tableMetrics {
	metrics := make(tableMetrics)
	for line := range strings.Lines(exposition) {
		sample := strings.TrimPrefix(strings.TrimSpace(line), "sidenote_table_")
		series, text, _ := strings.Cut(sample, " ")
		if value, err := strconv.ParseFloat(text, 64); err == nil {
			metrics[series] = value
		}
	}
	return metrics
}

// total adds up the series of a counter.
func (m tableMetrics) total(name string) uint64 {
	var total float64
	for series, value := range m {
		if series == name || strings.HasPrefix(series, name+"{") {
			total += value
		}
	}
	return uint64(total)
}

// lastEvent returns when the server last got an event with a result such as "accepted", or the Unix epoch if never.
func (m tableMetrics) lastEvent(result string) time.Time {
	return time.Unix(0, 0).Add(seconds(m[`last_event_timestamp_seconds{result="`+result+`"}`]))
}

// missingRetention returns the name of a retention flag that the server remembers and no longer gets, or "".
func (m tableMetrics) missingRetention() string {
	for _, flag := range []string{"retention", "body-retention"} {
		if m[`retention_missing{flag="`+flag+`"}`] > 0 {
			return flag
		}
	}
	return ""
}

// startTime returns when the table server's process started. Its counters and times cover nothing earlier.
func (m tableMetrics) startTime() time.Time {
	return time.Unix(0, 0).Add(seconds(m["process_start_time_seconds"]))
}

// askTable starts to read the metrics of a table server, unless it is down or has been asked.
func (c *collector) askTable(server *tableServer) {
	pod := server.pod()
	if pod == nil || !server.isReady() || server.objects.TableMetrics[server.Name] != nil {
		return
	}
	if server.objects.TableMetrics == nil {
		server.objects.TableMetrics = make(map[string]*Item[tableMetrics])
	}
	metrics := new(Item[tableMetrics])
	server.objects.TableMetrics[server.Name] = metrics

	c.reads.Go(func() {
		body, err := c.readPod(pod, server.port(), "/metrics")
		*metrics = Item[tableMetrics]{Value: new(parseTableMetrics(string(body))), Err: err}
	})
}

// findReceivers returns the model's sink, and the subscribers of the Triggers that get its requests or responses.
func (s *Snapshot) findReceivers(m *Model) []destination {
	receivers := []destination{s.sinkDestination(m)}
	for _, match := range s.matchTriggers(m) {
		if match.getsExchanges() {
			receivers = append(receivers, match.subscriber())
		}
	}
	return receivers
}

// checkTables decides whether the table servers that get the model's events store them.
func checkTables(s *Snapshot, m *Model) []Result {
	sink := s.sinkDestination(m)
	var results []Result
	var unreadErr error
	for _, receiver := range s.findReceivers(m) {
		if objects := s.objectsIn(receiver.namespace); s.refine(receiver).kind == kindService {
			unreadErr = cmp.Or(unreadErr, objects.Services.Err, objects.Deployments.Err)
		}
		server := s.findTable(receiver)
		if server == nil {
			continue
		}
		subject := s.qualify(server.Namespace, server.Name)
		for _, result := range checkTable(s, m, server) {
			results = append(results, result.about(subject))
		}
	}
	if !hasFailure(results) {
		results = append(results, checkArrivals(s, m)...)
	}
	if len(results) > 0 {
		return results
	}

	if sink.kind == kindBroker {
		unreadErr = cmp.Or(unreadErr, s.objectsIn(sink.namespace).Triggers.Err)
	}
	if err := cmp.Or(unreadErr, s.Deployments.Err); err != nil {
		return []Result{unread(err)}
	}
	return []Result{describeUnusedTable(s, m)}
}

// describeUnusedTable is the result for a model whose events reach no table server.
func describeUnusedTable(s *Snapshot, m *Model) Result {
	servers := s.tablesIn(s.Namespace)
	if len(servers) == 0 {
		return infof("no table server gets these events; it is optional")
	}

	sink := s.sinkDestination(m)
	name := servers[0].Name
	// Match by name too, because a Trigger may point to a table server's Service that has been deleted.
	hasTrigger := slices.ContainsFunc(s.visibleTriggers(sink), func(t *Trigger) bool {
		return s.findTable(t.subscriber()) != nil || t.subscriber().name == name
	})
	switch {
	case sink.kind != kindBroker:
		return infof("%s does not get these events, because it is not their sink", name).about(name)
	case hasTrigger:
		return infof("%s does not get these events from its Trigger", name).about(name)
	default:
		return warningf("%s has no Trigger, so it does not get these events", name).about(name).
			withRemedy("Create a Trigger for %s with its Service as the subscriber, as in sample-table-trigger.yaml.",
				s.describe(sink))
	}
}

func checkTable(s *Snapshot, m *Model, server *tableServer) []Result {
	name := s.qualify(server.Namespace, server.Name)
	if !server.isReady() {
		return []Result{describeTableDown(server, name)}
	}

	var results []Result
	if s.sinkDestination(m).kind != kindBroker {
		results = checkTableAccess(s, m, server, name)
	}
	if hasFailure(results) {
		return results
	}
	if m.Settings.Profile == agentconfig.ProfileKServe {
		remedy := cmp.Or(m.formatRemedy, "Remove profile: kserve from "+m.Logger+".")
		result := warningf("%s gets KServe's format, so it sees no failed requests and no lost events", name)
		results = append(results, result.withRemedy("%s Every subscriber of the sink gets the new format.", remedy))
	}

	metrics := server.objects.TableMetrics[server.Name]
	switch {
	case server.objects.Pods.Err != nil:
		return append(results, okf("%s is ready", name), unread(server.objects.Pods.Err))
	case metrics == nil:
		return append(results, skippedf("the pod of %s has just changed: run the check again", name))
	case metrics.Err != nil:
		return append(results, okf("%s is ready", name), unread(metrics.Err))
	default:
		return append(results, checkTableMetrics(s, m, server, *metrics.Value))
	}
}

func describeTableDown(server *tableServer, name string) Result {
	kubectl := "kubectl -n " + server.Namespace
	if desiredReplicas(server.Spec.Replicas) == 0 {
		return failuref("%s is scaled to zero", name).
			withRemedy("%s scale deployment %s --replicas=1", kubectl, server.Name).editing(&server.ObjectMeta)
	}

	for _, volume := range server.Spec.Template.Spec.Volumes {
		if volume.PersistentVolumeClaim == nil || server.objects.Claims.Err != nil {
			continue
		}
		claimName := volume.PersistentVolumeClaim.ClaimName
		claim := findNamed(server.objects.Claims.Items, claimName)
		if claim == nil {
			return failuref("%s has no volume: PersistentVolumeClaim %s does not exist", name, claimName).
				withRemedy("Apply table-volume.yaml, or upgrade the chart's release.")
		}
		if claim.Status.Phase != corev1.ClaimBound {
			return failuref("%s has no volume: PersistentVolumeClaim %s is %s", name, claimName, claim.Status.Phase).
				withRemedy("See whether the cluster has a default StorageClass, and a node with capacity for the pod:\n"+
					"%s describe pvc %s", kubectl, claimName)
		}
	}

	pod := server.pod()
	if pod == nil {
		return failuref("%s has no ready pod", name).withRemedy("See why:\n%s describe deployment %s", kubectl, server.Name)
	}
	reason := string(pod.Status.Phase)
	if unscheduled := findPodCondition(pod, corev1.PodScheduled, corev1.ConditionFalse); unscheduled != nil {
		reason = unscheduled.Reason
	}
	command := "describe pod"
	for _, container := range pod.Status.ContainerStatuses {
		if container.State.Waiting != nil {
			reason = container.State.Waiting.Reason
		}
		if container.RestartCount > 0 {
			command = "logs --previous"
		}
	}
	return failuref("%s has no ready pod: %s", name, reason).withRemedy("See why:\n%s %s %s", kubectl, command, pod.Name)
}

// checkTableAccess decides whether the NetworkPolicies of a table server admit a model that sends to it directly.
func checkTableAccess(s *Snapshot, m *Model, server *tableServer, name string) []Result {
	policies := server.objects.NetworkPolicies
	if policies.Err != nil {
		return []Result{unread(policies.Err)}
	}
	blocking := findBlockingPolicies(policies.Items, server, s.newPeer(m))
	if len(blocking) == 0 {
		return nil
	}

	result := warningf("NetworkPolicy %s does not allow the model's pods to reach %s", blocking[0], name).
		withRemedy("Add a NetworkPolicy in %s that allows the namespace %s to reach the port %s.",
			server.Namespace, s.Namespace, tablePortName)
	isUnanswered := func(h egress.History) bool {
		return h.IsFailing() && (h.LastError.Status == 0 || isProxyAnswer(s, server, h.LastError))
	}
	switch {
	case hasAgent(m, isUnanswered):
		result.Status = Failure
	case hasAgent(m, func(h egress.History) bool { return !h.LastSuccess.IsZero() }):
		result.Message += "; events have arrived, so it may not be enforced"
	}
	return []Result{result}
}

// hasAgent reports whether the deliveries of one of the model's agents satisfy a condition.
func hasAgent(m *Model, condition func(egress.History) bool) bool {
	return slices.ContainsFunc(m.Agents, func(agent *Agent) bool {
		return agent.Status != nil && condition(agent.deliveries())
	})
}

func checkTableMetrics(s *Snapshot, m *Model, server *tableServer, metrics tableMetrics) Result {
	name := s.qualify(server.Namespace, server.Name)
	readLog := fmt.Sprintf("kubectl -n %s logs deploy/%s", server.Namespace, server.Name)

	// isRefusing reports whether the table server recently refused an event with the given result, and the problem
	// persists: the server has accepted nothing since, or this model's sidecar still gets 500 or one of directStatuses.
	// The sidecar is consulted because a shared server may keep accepting the events of other models.
	isRefusing := func(result string, directStatuses ...int) bool {
		last := metrics.lastEvent(result)
		isAgentRefused := hasAgent(m, func(h egress.History) bool {
			status := h.LastError.Status
			return h.IsFailing() && (status == http.StatusInternalServerError || slices.Contains(directStatuses, status))
		})
		return s.Time.Sub(last) < staleErrorAge && (last.After(metrics.lastEvent("accepted")) || isAgentRefused)
	}
	unflushed := metrics["oldest_unflushed_row_age_seconds"]

	switch {
	case metrics["volume_full"] > 0 && metrics["flushes_to_remote_storage"] > 0:
		return failuref("%s rejects events, because its volume is full of unflushed rows", name).
			withRemedy("Fix any failing flush that the log names, or expand the claim %s:\n%s", server.Name, readLog)
	case metrics["volume_full"] > 0:
		return failuref("%s rejects events, because its volume is full", name).
			withRemedy("Expand the claim %s, or shorten --retention, or delete old days:\nsidenote erase -n %s --until DATE",
				server.Name, server.Namespace)
	case isRefusing("unauthorized", http.StatusUnauthorized, http.StatusForbidden):
		return failuref("%s rejects events whose sender it does not know", name).
			withRemedy("Give the sender its route, or allow it with --sender. The log says which:\n%s", readLog)
	case isRefusing("rejected", http.StatusServiceUnavailable):
		return failuref("%s cannot store events", name).withRemedy("The log says why:\n%s", readLog)
	case metrics.missingRetention() != "":
		return failuref("%s once ran with --%s, and now runs without it, so expired data remains",
			name, metrics.missingRetention()).
			withRemedy("Set it again in the ConfigMap sidenote-table or the chart's values, or give it an empty value, and "+
				"restart the server. The log has the former value:\n%s", readLog)
	case unflushed > metrics["flush_interval_seconds"]+flushGraceSeconds:
		return warningf("%s has not flushed its rows for %s", name, formatAge(seconds(unflushed))).
			withRemedy("Its bucket may be unavailable. The log says why:\n%s", readLog)
	}

	result := okf("%s is ready, and has accepted %s", name, strutil.Count(metrics.total("events_accepted_total"), "event"))
	refused := metrics.total("events_unauthorized_total") + metrics.total("events_rejected_total") +
		metrics.total("events_invalid_total")
	if refused > 0 {
		result.Status = Info
		result.Message += fmt.Sprintf("; %d rejected earlier", refused)
	}
	return result
}
