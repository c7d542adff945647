/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package binding determines which LoggerBinding or ClusterLoggerBinding applies to a Knative Service, and the logging
// configuration that results from it.
package binding

import (
	"context"
	"fmt"
	"maps"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	corev1listers "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	limitrangeinformer "knative.dev/pkg/client/injection/kube/informers/core/v1/limitrange"
	namespaceinformer "knative.dev/pkg/client/injection/kube/informers/core/v1/namespace"
	resourcequotainformer "knative.dev/pkg/client/injection/kube/informers/core/v1/resourcequota"
	"knative.dev/pkg/kmeta"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	clusterinformer "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1beta1/clusterloggerbinding"
	bindinginformer "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1beta1/loggerbinding"
	bindingslisters "github.com/sidenote-dev/sidenote/pkg/client/listers/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/inject/knativeservice"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

// Resolver finds the binding that applies to a Knative Service. It reads from listers only.
type Resolver struct {
	Namespaced bindingslisters.LoggerBindingLister
	Cluster    bindingslisters.ClusterLoggerBindingLister
	Namespaces corev1listers.NamespaceLister
	Ranges     corev1listers.LimitRangeLister
	Quotas     corev1listers.ResourceQuotaLister
}

// NewResolver returns a Resolver that is backed by the injection informers in ctx.
func NewResolver(ctx context.Context) Resolver {
	return Resolver{
		Namespaced: bindinginformer.Get(ctx).Lister(),
		Cluster:    clusterinformer.Get(ctx).Lister(),
		Namespaces: namespaceinformer.Get(ctx).Lister(),
		Ranges:     limitrangeinformer.Get(ctx).Lister(),
		Quotas:     resourcequotainformer.Get(ctx).Lister(),
	}
}

// Resolve returns the binding that applies to a Knative Service, or nil if there is none. To resolve many Services in
// one namespace, use ForNamespace.
func (r Resolver) Resolve(service *servingv1.Service, loggerConfig *config.Logger) (*Match, error) {
	namespaceResolver, err := r.ForNamespace(service.Namespace, loggerConfig)
	if err != nil {
		return nil, err
	}
	return namespaceResolver.Resolve(service), nil
}

// ResolveComponent is NamespaceResolver.ResolveComponent for one component. It fails if the namespace is not cached,
// because the component would be logged without its restrictions.
func (r Resolver) ResolveComponent(
	component knativeservice.Component, loggerConfig *config.Logger,
) (sidecar.LoggedService, error) {
	name := component.InferenceService.Namespace
	namespaceResolver, err := r.ForNamespace(name, loggerConfig)
	if err != nil {
		return sidecar.LoggedService{}, err
	}
	if namespaceResolver.namespace == nil {
		return sidecar.LoggedService{}, fmt.Errorf("get namespace %s: not found", name)
	}
	loggedService, _ := namespaceResolver.ResolveComponent(component)
	return loggedService, nil
}

// ForNamespace returns a snapshot of the bindings that select a namespace. It is empty if the namespace does not exist.
func (r Resolver) ForNamespace(name string, loggerConfig *config.Logger) (NamespaceResolver, error) {
	namespace, err := r.Namespaces.Get(name)
	if apierrors.IsNotFound(err) {
		return NamespaceResolver{}, nil
	}
	if err != nil {
		return NamespaceResolver{}, fmt.Errorf("get namespace %s: %w", name, err)
	}
	bindings, err := r.listBindings(name)
	if err != nil {
		return NamespaceResolver{}, err
	}
	limits, err := r.NamespaceLimits(name)
	if err != nil {
		return NamespaceResolver{}, err
	}
	return NamespaceResolver{
		Namespace: selection.NewNamespace(namespace, bindings, loggerConfig.DefaultSink.Ref),
		namespace: namespace,
		limits:    limits,
	}, nil
}

// NamespaceLimits returns the LimitRanges and ResourceQuotas of a namespace.
func (r Resolver) NamespaceLimits(namespace string) (sidecar.NamespaceLimits, error) {
	limitRanges, err := r.Ranges.LimitRanges(namespace).List(labels.Everything())
	if err != nil {
		return sidecar.NamespaceLimits{}, fmt.Errorf("list LimitRanges: %w", err)
	}
	quotas, err := r.Quotas.ResourceQuotas(namespace).List(labels.Everything())
	if err != nil {
		return sidecar.NamespaceLimits{}, fmt.Errorf("list ResourceQuotas: %w", err)
	}
	return sidecar.NamespaceLimits{Ranges: limitRanges, Quotas: quotas}, nil
}

// listBindings returns all ClusterLoggerBindings, and the LoggerBindings of a namespace.
func (r Resolver) listBindings(namespace string) ([]selection.Binding, error) {
	clusterBindings, err := r.Cluster.List(labels.Everything())
	if err != nil {
		return nil, fmt.Errorf("list ClusterLoggerBindings: %w", err)
	}
	loggerBindings, err := r.Namespaced.LoggerBindings(namespace).List(labels.Everything())
	if err != nil {
		return nil, fmt.Errorf("list LoggerBindings: %w", err)
	}
	bindings := make([]selection.Binding, 0, len(clusterBindings)+len(loggerBindings))
	for _, binding := range clusterBindings {
		bindings = append(bindings, selection.FromClusterBinding(binding))
	}
	for _, binding := range loggerBindings {
		if binding.Spec.Subject.Kind == "Service" {
			bindings = append(bindings, selection.FromLoggerBinding(binding))
		}
	}
	return bindings, nil
}

// NamespaceResolver resolves the Knative Services of one namespace. The zero value matches nothing.
type NamespaceResolver struct {
	selection.Namespace
	namespace *corev1.Namespace
	limits    sidecar.NamespaceLimits
}

// Resolve returns the binding with the highest precedence that logs a Knative Service. It returns nil if there is
// none, or if the Service belongs to one of Sidenote's InferenceServices.
func (r NamespaceResolver) Resolve(service *servingv1.Service) *Match {
	decision := r.Decide(service)
	winner := decision.Winner
	if winner == nil {
		return nil
	}

	loggedService := sidecar.LoggedService{
		Model: r.ServiceModel(service, &service.Spec.Template, decision), SettingsService: settingsService, Limits: r.limits,
	}
	loggedService.Limits.HasRunningPods = service.Status.LatestCreatedRevisionName != ""
	return &Match{
		LoggedService: loggedService,
		Decision:      decision,
		Binding:       winner.Rank(),
		BindingUID:    winner.UID,
		NeedsTokens:   winner.Status.NeedsTokens,
	}
}

// ResolveComponent returns a component of one of Sidenote's InferenceServices with what the bindings add to its logger.
// The caller fills in the resolved sinks and the namespace limits.
func (r NamespaceResolver) ResolveComponent(
	component knativeservice.Component,
) (sidecar.LoggedService, selection.Decision) {
	decision := r.DecideComponent(component.InferenceService, component.Type)
	loggedService := component.LoggedService()
	loggedService.Model = r.ComponentModel(component.InferenceService, component.Type, decision)
	return loggedService, decision
}

// SelectionChangeHandler returns an event handler for bindings and namespaces. It calls onChange for each event that
// can change which Knative Services are bound or what they log, and ignores status-only updates.
func SelectionChangeHandler(onChange func(metav1.Object)) cache.ResourceEventHandler {
	onAddOrDelete := func(object any) {
		if accessor, err := kmeta.DeletionHandlingAccessor(object); err == nil {
			onChange(accessor)
		}
	}
	onUpdate := func(oldObject, newObject any) {
		oldMeta, oldOK := oldObject.(metav1.Object)
		newMeta, newOK := newObject.(metav1.Object)
		if oldOK && newOK && affectsSelection(oldMeta, newMeta) {
			onChange(newMeta)
		}
	}
	return cache.ResourceEventHandlerFuncs{AddFunc: onAddOrDelete, UpdateFunc: onUpdate, DeleteFunc: onAddOrDelete}
}

func affectsSelection(oldMeta, newMeta metav1.Object) bool {
	return oldMeta.GetGeneration() != newMeta.GetGeneration() ||
		!maps.Equal(oldMeta.GetLabels(), newMeta.GetLabels()) ||
		!maps.Equal(oldMeta.GetAnnotations(), newMeta.GetAnnotations()) ||
		newMeta.GetDeletionTimestamp() != nil
}
