/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/cli/internal/triggerfilter"
	"github.com/sidenote-dev/sidenote/pkg/cloudevent"
	"github.com/sidenote-dev/sidenote/pkg/internal/retry"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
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
		if _, isAbsent := table.findAbsentEvent(m); isAbsent {
			results = append(results, table.explainAbsence(s.describe(s.sinkDestination(m)), name).about(name))
		}
		if missing := table.countMissingEvents(m); missing > 0 {
			result := warningf("%s lacks %s of today and yesterday", name, strutil.Count(missing, "event"))
			results = append(results, result.about(name).withRemedy(
				"The page Models shows which of them the sidecar has lost. The Broker has dropped or delayed the others. "+
					"docs/install/production.md prevents both losses.\nsidenote ui -n %s", namespace))
		}
	}
	return results
}

// explainAbsence returns the failure for events that a table lacks: it refused them, or they never reached it.
func (t receivingTable) explainAbsence(broker, name string) Result {
	for _, server := range t.servers {
		metrics := server.metrics()
		accepted := metrics.lastEvent("accepted")
		if metrics.lastEvent("unauthorized").After(accepted) || metrics.lastEvent("rejected").After(accepted) {
			return failuref("%s has accepted events that %s has refused", broker, name).withRemedy(
				"The log says why. Correct that, send a request, and check again.\nkubectl -n %s logs deploy/%s",
				server.Namespace, server.Name)
		}
	}
	return failuref("%s has accepted events that have not arrived at %s", broker, name).withRemedy(
		"Admit the namespace from which the Broker delivers to the table's port %s, or read the Broker's log. "+
			"Then send a request, and check again.\nkubectl -n %s describe networkpolicies",
		tablePortName, t.servers[0].Namespace)
}

// findAbsentEvent reports whether the Broker has accepted an event of the model that should have reached the table, but
// has not. It looks at each sidecar's last accepted event, and age is the age of the oldest one that is absent. Report
// events are ignored, so isAbsent is false for a model that has had no requests.
func (t receivingTable) findAbsentEvent(m *Model) (age time.Duration, isAbsent bool) {
	if !t.getsAllExchanges() {
		return 0, false
	}

	// An event is known to be lost only if the Broker accepted it after each table server's start and last accepted
	// event, and after each Trigger's last change. An earlier event may have arrived, or been rejected by an older
	// filter.
	var cutoffs []time.Time
	for _, server := range t.servers {
		cutoffs = append(cutoffs, server.metrics().startTime(), server.metrics().lastEvent("accepted").Add(arrivalSlack))
	}
	isFiltered := false
	for _, trigger := range t.triggers {
		cutoffs = append(cutoffs, lastChange(&trigger.ObjectMeta))
		isFiltered = isFiltered || len(trigger.effectiveFilters(trigger.class)) > 0
	}
	cutoff := slices.MaxFunc(cutoffs, time.Time.Compare)

	for _, agent := range m.Agents {
		if agent.Status == nil {
			continue
		}
		accepted := agent.Status.Sink.Exchanges.LastSuccess
		mayHaveMissedFilter := isFiltered && accepted.Before(agent.Status.Settings.AppliedAt)
		if accepted.After(cutoff) && !mayHaveMissedFilter {
			age = max(age, agent.Status.Time.Sub(accepted))
			isAbsent = true
		}
	}
	return age, isAbsent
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

// awaitArrivals polls a table's metrics for up to transitTime, while an event that the Broker has just accepted has not
// arrived. Otherwise the first request after an idle period would look lost.
func (c *collector) awaitArrivals(s *Snapshot) {
	const interval = time.Second
	for waited := time.Duration(0); waited < transitTime; waited += interval {
		var servers []*tableServer
		for _, model := range s.Models {
			for _, table := range s.findReceivingTables(model) {
				if age, isAbsent := table.findAbsentEvent(model); isAbsent && age+waited < transitTime {
					servers = append(servers, table.servers...)
				}
			}
		}
		if len(servers) == 0 {
			return
		}

		if retry.Sleep(c.ctx, interval) != nil {
			return
		}
		for _, server := range servers {
			delete(server.objects.TableMetrics, server.Name)
		}
		for _, server := range servers {
			c.askTable(server)
		}
		c.reads.Wait()
	}
}
