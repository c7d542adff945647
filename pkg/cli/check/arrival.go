/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/sidenote-dev/sidenote/pkg/agent/admin"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/kube"
	"github.com/sidenote-dev/sidenote/pkg/cli/internal/triggerfilter"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	// arrivalSlack is how much earlier a table may record an event than the sidecar records the Broker's answer. The
	// clocks of nodes differ, and some Brokers answer only after their slowest subscriber.
	arrivalSlack = 30 * time.Second
	// transitTime is how long Collect gives a Broker to deliver an event.
	transitTime = 10 * time.Second
)

// receivingTable is an inference table that gets a model's events: the table servers of one namespace, among which a
// Broker may divide the events.
type receivingTable struct {
	servers []*tableServer
	// triggers deliver to the servers. It is empty if a server is the model's sink.
	triggers []*triggerMatch
}

// findReceivingTables returns the tables that get a model's events, in the order of their namespaces. It omits a table
// if one of its servers did not answer, because that server may have received the event.
func (s *Snapshot) findReceivingTables(m *Model) []receivingTable {
	byNamespace := make(map[string]receivingTable)
	if server := s.findTable(s.sinkDestination(m)); server != nil {
		byNamespace[server.Namespace] = receivingTable{servers: []*tableServer{server}}
	}
	for _, match := range s.matchTriggers(m) {
		if server := s.findTable(match.subscriber()); server != nil && match.getsExchanges() {
			table := byNamespace[server.Namespace]
			table.servers = append(table.servers, server)
			table.triggers = append(table.triggers, match)
			byNamespace[server.Namespace] = table
		}
	}

	var tables []receivingTable
	isUnread := func(server *tableServer) bool { return server.metrics() == nil }
	for _, namespace := range slices.Sorted(maps.Keys(byNamespace)) {
		if table := byNamespace[namespace]; !slices.ContainsFunc(table.servers, isUnread) {
			tables = append(tables, table)
		}
	}
	return tables
}

// checkArrivals compares what the model's sidecars have sent with what its tables have received. It returns nothing if
// the two agree.
func checkArrivals(s *Snapshot, m *Model) []Result {
	var results []Result
	for _, table := range s.findReceivingTables(m) {
		namespace := table.servers[0].Namespace
		name := s.qualify(namespace, table.servers[0].Name)
		if agents := table.findAbsentEvents(m); len(agents) > 0 {
			results = append(results, table.explainAbsence(s, m, agents, name).about(name))
		} else if caveat, exists := table.explainCoarseCheck(m); exists {
			results = append(results, caveat.about(name))
		}
		if missing := table.countMissingEvents(m); missing > 0 {
			result := warningf("%s is missing %s of today and yesterday", name, strutil.Count(missing, "event"))
			results = append(results, result.about(name).withRemedy(
				"The page Models shows which of them the sidecar has lost. The others are in the Broker's backlog, or the "+
					"Broker has dropped them. On Kafka, a rewind recovers those (docs/table/operate.md).\nsidenote ui -n %s", namespace))
		}
	}
	return results
}

// explainAbsence returns the failure for the sidecars whose events a table lacks: the table refused the events, or they
// never reached it.
func (t receivingTable) explainAbsence(s *Snapshot, m *Model, agents []*Agent, name string) Result {
	var pods []string
	for _, agent := range agents {
		pods = append(pods, agent.Pod.Name)
	}
	events := s.describe(s.sinkDestination(m)) + " has accepted events of pod " + joinNames(pods, maxListedNames)

	for _, server := range t.servers {
		metrics := server.metrics()
		accepted := metrics.lastEvent("accepted")
		if metrics.lastEvent("unauthorized").After(accepted) || metrics.lastEvent("rejected").After(accepted) {
			return failuref("%s that %s has rejected", events, name).withRemedy(
				"The log says why. Correct that, send a request, and check again.\nkubectl -n %s logs deploy/%s",
				server.Namespace, server.Name)
		}
	}

	result := failuref("%s that have not arrived at %s", events, name)
	isSilent := func(server *tableServer) bool {
		return server.metrics().lastEvent("accepted").Before(agents[0].Status.Sink.Exchanges.LastSuccess)
	}
	if !slices.ContainsFunc(t.servers, isSilent) {
		return result.withRemedy("%sOther events arrive. Wait for the Broker's backlog, or look for a filter that was "+
			"removed from the Trigger, which the Kafka Broker continues to apply. Then send a request, and check again.",
			s.meshAdvice(m))
	}
	return result.withRemedy(
		"%sAllow the namespace from which the Broker delivers to reach the table's port %s, or read the Broker's log. "+
			"Then send a request, and check again.\nkubectl -n %s describe networkpolicies",
		s.meshAdvice(m), tablePortName, t.servers[0].Namespace)
}

// explainCoarseCheck says why the events of one sidecar could be absent although findAbsentEvents has found none.
func (t receivingTable) explainCoarseCheck(m *Model) (caveat Result, exists bool) {
	if !t.getsAllExchanges() {
		return Result{}, false
	}
	if m.Settings.Profile == agentconfig.ProfileKServe {
		return infof("arrival is not judged for each sidecar, because KServe's format has no sequence numbers"), true
	}
	for _, server := range t.servers {
		if arrivals := server.objects.TableArrivals[server.Name]; arrivals != nil && arrivals.Err != nil {
			return skippedf("arrival is not judged for each sidecar: %v", arrivals.Err), true
		}
	}
	return Result{}, false
}

// findAbsentEvents returns the model's sidecars whose last accepted event should have reached the table, but has not.
// Report events are ignored, so it returns none for a model that has had no requests.
func (t receivingTable) findAbsentEvents(m *Model) []*Agent {
	if !t.getsAllExchanges() {
		return nil
	}

	// An event is known to be lost only if the Broker accepted it after each table server's start, and after each
	// Trigger's last change. An earlier event may have arrived, or been rejected by an older filter.
	var cutoffs []time.Time
	for _, server := range t.servers {
		cutoffs = append(cutoffs, server.metrics().startTime())
	}
	isFiltered := false
	for _, trigger := range t.triggers {
		cutoffs = append(cutoffs, lastChange(&trigger.ObjectMeta))
		isFiltered = isFiltered || len(trigger.effectiveFilters(trigger.class)) > 0
	}
	cutoff := slices.MaxFunc(cutoffs, time.Time.Compare)

	var absent []*Agent
	for _, agent := range m.Agents {
		if agent.Status == nil {
			continue
		}
		accepted := agent.Status.Sink.Exchanges.LastSuccess
		mayHaveMissedFilter := isFiltered && accepted.Before(agent.Status.Settings.AppliedAt)
		mayHave := func(server *tableServer) bool { return server.mayHaveLastEvent(agent.Status) }
		if accepted.After(cutoff) && !mayHaveMissedFilter && !slices.ContainsFunc(t.servers, mayHave) {
			absent = append(absent, agent)
		}
	}
	return absent
}

// mayHaveLastEvent reports whether a table server has the last event that a sidecar's sink has accepted. Without
// sequence numbers to compare, an event that has arrived from any sender at about that time counts.
func (t *tableServer) mayHaveLastEvent(status *admin.Status) bool {
	event := status.Sink.LastAccepted
	arrivals := t.objects.TableArrivals[t.Name]
	if event.Sequence > 0 && arrivals != nil && arrivals.Err == nil {
		return (*arrivals.Value)[event.Instance] >= event.Sequence
	}
	return !t.metrics().lastEvent("accepted").Add(arrivalSlack).Before(status.Sink.Exchanges.LastSuccess)
}

// getsAllExchanges reports whether every event of an exchange is certain to match one of the table's Triggers. The
// chart divides the events among servers by the first digit of agentinstance, so each digit is tried.
func (t receivingTable) getsAllExchanges() bool {
	isUnknown := func(trigger *triggerMatch) bool { return trigger.err != nil }
	if len(t.triggers) == 0 || slices.ContainsFunc(t.triggers, isUnknown) {
		return false
	}

	const shardKey = cloudevent.AgentInstance
	for _, set := range t.triggers[0].sets {
		if set.kind == cloudevent.KindUsage {
			continue // The table does not store these.
		}
		events := triggerfilter.Events{
			Fixed:   maps.Clone(set.Fixed),
			Varying: slices.DeleteFunc(slices.Clone(set.Varying), func(name string) bool { return name == shardKey }),
		}
		matches := func(trigger *triggerMatch) bool {
			return trigger.compiled.Explain(events).Match == triggerfilter.Always
		}
		for _, digit := range "0123456789abcdef" {
			// KServe's format omits agentinstance, so set it only if the events carry it.
			if slices.Contains(set.Varying, shardKey) {
				events.Fixed[shardKey] = string(digit)
			}
			if !slices.ContainsFunc(t.triggers, matches) {
				return false
			}
		}
	}
	return true
}

// countMissingEvents sums the model's series of the metric sidenote_table_missing_events. For each series, it takes the
// highest value among the servers, because servers that share a table count the same events.
func (t receivingTable) countMissingEvents(m *Model) uint64 {
	service := cmp.Or(m.Settings.InferenceService, m.Settings.Service)
	ownLabels := fmt.Sprintf(",model_namespace=%q,service=%q}", m.Settings.Namespace, service)

	bySeries := make(map[string]uint64)
	for _, server := range t.servers {
		for series, value := range server.metrics() {
			if strings.HasPrefix(series, "missing_events{") && strings.HasSuffix(series, ownLabels) {
				bySeries[series] = max(bySeries[series], uint64(value))
			}
		}
	}
	return sum(bySeries)
}

// awaitArrivals asks the tables behind Brokers which events have arrived. It asks again for up to transitTime, while an
// event that a Broker has just accepted is absent. Otherwise an event in transit would look lost.
func (c *collector) awaitArrivals(s *Snapshot) {
	const interval = time.Second
	servers := s.findAwaitedServers(func(_ receivingTable, m *Model) bool {
		return slices.ContainsFunc(m.Agents, func(a *Agent) bool {
			return a.Status != nil && a.Status.Sink.LastAccepted.Sequence > 0
		})
	})
	for _, server := range servers {
		c.askArrivals(server)
	}
	c.reads.Wait()

	for waited := time.Duration(0); waited < transitTime; waited += interval {
		isInTransit := func(a *Agent) bool {
			return a.Status.Time.Sub(a.Status.Sink.Exchanges.LastSuccess)+waited < transitTime
		}
		servers := s.findAwaitedServers(func(table receivingTable, m *Model) bool {
			return slices.ContainsFunc(table.findAbsentEvents(m), isInTransit)
		})
		if len(servers) == 0 || retry.Sleep(c.ctx, interval) != nil {
			return
		}
		for _, server := range servers {
			delete(server.objects.TableMetrics, server.Name)
			c.askTable(server)
			if server.objects.TableArrivals[server.Name] != nil {
				c.askArrivals(server)
			}
		}
		c.reads.Wait()
	}
}

// findAwaitedServers returns the servers of each table that a Trigger delivers to and for which isAwaited holds with some
// model. It returns each server once.
func (s *Snapshot) findAwaitedServers(isAwaited func(receivingTable, *Model) bool) []*tableServer {
	byDeployment := make(map[*appsv1.Deployment]*tableServer)
	for _, model := range s.Models {
		for _, table := range s.findReceivingTables(model) {
			if len(table.triggers) == 0 || !isAwaited(table, model) {
				continue
			}
			for _, server := range table.servers {
				byDeployment[server.Deployment] = server
			}
		}
	}
	return slices.Collect(maps.Values(byDeployment))
}

// askArrivals starts to read which events a ready table server has accepted.
func (c *collector) askArrivals(server *tableServer) {
	if server.objects.TableArrivals == nil {
		server.objects.TableArrivals = make(map[string]*Item[map[string]uint64])
	}
	arrivals := &Item[map[string]uint64]{Value: new(map[string]uint64)}
	server.objects.TableArrivals[server.Name] = arrivals

	pod := server.pod()
	c.reads.Go(func() {
		port, err := kube.TableAPIPort(*pod)
		if err != nil {
			arrivals.Err = fmt.Errorf("the API of %s needs a token or has no fixed port", server.Name)
			return
		}
		body, err := c.readPod(pod, port, api.ArrivalsPath)
		arrivals.Err = cmp.Or(err, json.Unmarshal(body, arrivals.Value))
	})
}
