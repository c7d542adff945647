/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
)

// tableService matches the names that config/table and charts/sidenote-table give the Service of a table server.
var tableService = regexp.MustCompile(`^sidenote-table(-\d+)?$`)

// TableLocations says where the exchanges of a namespace are stored.
type TableLocations struct {
	// Namespaces lists the namespaces in which the tables run, in alphabetical order.
	Namespaces []string
	// Gap is the reason why Namespaces may be incomplete, such as a missing permission. It is nil if the models, their
	// sinks and the Triggers could all be read.
	Gap error
}

// LocateTables finds the table that is deployed in a namespace, and those that get its events: as the sink of a model,
// or through a Trigger. It contacts no pod, and fails only for an invalid namespace or if ctx is done.
func LocateTables(ctx context.Context, cluster Cluster, namespace string) (TableLocations, error) {
	if !isNamespaceName(namespace) {
		return TableLocations{}, fmt.Errorf("invalid namespace %q: correct -n", namespace)
	}
	s := &Snapshot{Options: Options{Namespace: namespace}}
	c := newCollector(ctx, cluster)
	c.readKnownObjects(s)
	s.Models = findModels(s)
	c.readDestinations(s)
	for _, subscriber := range s.ownSubscribers() {
		c.readNamespace(s, subscriber.namespace)
	}
	c.reads.Wait()
	return locateTables(s), ctx.Err()
}

func locateTables(s *Snapshot) TableLocations {
	// If any of these lists is unreadable, a model or a Trigger, and thus its table, may be overlooked.
	gap := cmp.Or(s.Deployments.Err, s.StatefulSets.Err, s.KnativeServices.Err, s.objectsIn(s.Namespace).Triggers.Err)
	receivers := s.ownSubscribers()
	for _, m := range s.Models {
		if len(m.Agents) > 0 && m.SinkRef == nil && m.Settings.Sink.URL == "" {
			gap = cmp.Or(gap, fmt.Errorf("no readable object specifies the sink of %s", m))
		}
		sink := newDestination(m.SinkRef, m.Settings.Sink.URL, s.Namespace)
		receivers = append(receivers, sink)
		if sink.kind == kindBroker {
			gap = cmp.Or(gap, s.objectsIn(sink.namespace).Triggers.Err)
		}
		// A shared Broker also serves other namespaces' tables, so count only the Triggers that match this model.
		for _, match := range s.matchTriggers(m) {
			if match.getsExchanges() {
				receivers = append(receivers, match.subscriber())
			}
		}
	}

	var namespaces []string
	if len(s.tablesIn(s.Namespace)) > 0 {
		namespaces = append(namespaces, s.Namespace)
	}
	for _, receiver := range receivers {
		if s.isTable(receiver) {
			namespaces = append(namespaces, receiver.namespace)
		}
	}
	slices.Sort(namespaces)
	return TableLocations{Namespaces: slices.Compact(namespaces), Gap: gap}
}

// ownSubscribers returns the subscriber of each Trigger in the namespace, whether or not the Trigger matches a model. A
// table among them may still store the events of a model that has been deleted.
func (s *Snapshot) ownSubscribers() []destination {
	var subscribers []destination
	for _, trigger := range s.objectsIn(s.Namespace).Triggers.Items {
		subscribers = append(subscribers, trigger.subscriber())
	}
	return subscribers
}

// isTable reports whether d is a table server. The usual Service name suffices, as its namespace may be unreadable.
func (s *Snapshot) isTable(d destination) bool {
	hasTableName := d.kind == kindService && tableService.MatchString(d.name) && isNamespaceName(d.namespace)
	return hasTableName || s.findTable(d) != nil
}
