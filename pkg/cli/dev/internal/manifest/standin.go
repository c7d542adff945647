/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package manifest

import (
	"cmp"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// standInName is the name of the model that runs if no file has one.
const standInName = "model"

// DefaultModel returns the model to run without manifests. Its logger has the default settings.
func DefaultModel() Model {
	model := newComponentModel(standInName, metav1.NamespaceDefault, v1beta1.PredictorComponent)
	model.Service = standInName
	return model
}

// addStandInModel adds a model for files that have none, so that their bindings and Triggers can be tried.
func (r *reader) addStandInModel() {
	switch {
	case len(r.bindings) > 0:
		r.addStandInForBindings()
	case len(r.Triggers) > 0 && !r.hasIgnoredLoggerObjects:
		r.addStandInForTriggers()
	}
}

// addStandInForBindings adds a model that all bindings select. It is in the namespace of the first LoggerBinding, or
// else in a namespace that has a Trigger.
func (r *reader) addStandInForBindings() {
	meta := metav1.ObjectMeta{Name: standInName, Namespace: r.triggerNamespace()}
	if i := slices.IndexFunc(r.bindings, func(b *binding) bool { return b.Namespace != "" }); i >= 0 {
		meta.Name, meta.Namespace = cmp.Or(r.bindings[i].Rank().SubjectName, meta.Name), r.bindings[i].Namespace
	}
	var selected []selection.Binding
	for _, b := range r.bindings {
		if cmp.Or(b.Namespace, meta.Namespace) == meta.Namespace && cmp.Or(b.Rank().SubjectName, meta.Name) == meta.Name {
			selected = append(selected, b.Binding)
		}
	}
	service := knativeService{ObjectMeta: meta, namespace: r.namespace(meta.Namespace)}
	decision := r.bindingsIn(&service.namespace).Combine(selected)
	if !r.addBoundModel(service, decision) && len(selected) > 0 {
		r.addServiceModel(service, decision)
	}
}

// triggerNamespace returns the namespace "default", unless all Triggers are in other namespaces. In that case, it
// returns the namespace of the first Trigger.
func (r *reader) triggerNamespace() string {
	isInDefault := func(trigger Trigger) bool { return trigger.Namespace == metav1.NamespaceDefault }
	if len(r.Triggers) == 0 || slices.ContainsFunc(r.Triggers, isInDefault) {
		return metav1.NamespaceDefault
	}
	return r.Triggers[0].Namespace
}

// addStandInForTriggers adds a model that sends its events to the Broker of the first Trigger. No logger says which
// Broker is meant, so the other Triggers are subscribed to that Broker too.
func (r *reader) addStandInForTriggers() {
	first := r.Triggers[0]
	model := DefaultModel()
	model.Namespace = first.Namespace
	model.Logger.Sink = &loggerspec.Destination{Ref: &loggerspec.ObjectReference{Kind: "Broker", Name: first.Broker}}
	r.Models = append(r.Models, model)

	for i := range r.Triggers {
		trigger := &r.Triggers[i]
		if trigger.Namespace == first.Namespace && trigger.Broker == first.Broker {
			continue
		}
		r.Warnings = append(r.Warnings, fmt.Sprintf("Trigger %s: the files have no model, so it gets the events of "+
			"Broker %s/%s. On a cluster, it gets only the events of its own Broker %s/%s",
			trigger.Name, first.Namespace, first.Broker, trigger.Namespace, trigger.Broker))
		trigger.Namespace, trigger.Broker = first.Namespace, first.Broker
	}
}
