/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package binding

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

// HasSameSink reports whether two loggers of a Knative Service send to one place: they name the same sink, or their
// sinks are known to have the same address.
func HasSameSink(a, b sidecar.LoggedService, loggerConfig *config.Logger) bool {
	nameA, addressA := identifySink(a, loggerConfig)
	nameB, addressB := identifySink(b, loggerConfig)
	return nameA == nameB || (addressA != "" && addressA == addressB)
}

// sinkName is what a logger says about where its sink is.
type sinkName struct {
	apiVersion, kind, namespace, name, uri string
}

// identifySink returns the name of a logger's sink, and its URL if that is known.
func identifySink(service sidecar.LoggedService, loggerConfig *config.Logger) (_ sinkName, address string) {
	destination, _ := service.Destinations(loggerConfig)
	ref := destination.Ref
	switch {
	case ref == nil:
		ref, address = new(duckv1.KReference), destination.URI.String()
	case service.Sink != nil:
		address = service.Sink.URL.String()
	}
	return sinkName{ref.APIVersion, ref.Kind, ref.Namespace, ref.Name, destination.URI.String()}, address
}

// FindLoser returns the binding whose sink would lose the events of a Knative Service if proposed were stored, or nil.
// proposed is a LoggerBinding or a ClusterLoggerBinding. A binding that only restricts expects no events, and loses none.
func (r NamespaceResolver) FindLoser(
	proposed metav1.Object, service *servingv1.Service, loggerConfig *config.Logger,
) *Match {
	before := r.Resolve(service)
	isProposed := func(namespace, name string) bool {
		return namespace == proposed.GetNamespace() && name == proposed.GetName()
	}
	if before == nil || before.Binding.OnlyRestricts || isProposed(before.Binding.Namespace, before.Binding.Name) {
		return nil
	}

	var added candidate
	var applies bool
	switch proposed := proposed.(type) {
	case *bindingsv1beta1.LoggerBinding:
		added, applies = newNamespacedCandidate(proposed)
	case *bindingsv1beta1.ClusterLoggerBinding:
		added, applies = newClusterCandidate(proposed, r.namespace)
	}
	if !applies {
		return nil
	}
	r.candidates = append(slices.DeleteFunc(slices.Clone(r.candidates), func(c candidate) bool {
		return isProposed(c.meta.Namespace, c.meta.Name)
	}), added)

	if after := r.Resolve(service); HasSameSink(before.LoggedService, after.LoggedService, loggerConfig) {
		return nil
	}
	return before
}
