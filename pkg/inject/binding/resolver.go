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
	"slices"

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

	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	clusterinformer "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1beta1/clusterloggerbinding"
	bindinginformer "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1beta1/loggerbinding"
	bindingslisters "github.com/sidenote-dev/sidenote/pkg/client/listers/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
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
func (r Resolver) Resolve(service *servingv1.Service) (*Match, error) {
	namespaceResolver, err := r.ForNamespace(service.Namespace)
	if err != nil {
		return nil, err
	}
	return namespaceResolver.Resolve(service), nil
}

// ForNamespace returns a snapshot of the bindings that apply in a namespace. It is empty if the namespace does not
// exist or has not opted in with the label bindings.IncludeLabelKey.
func (r Resolver) ForNamespace(name string) (NamespaceResolver, error) {
	namespace, err := r.Namespaces.Get(name)
	if apierrors.IsNotFound(err) {
		return NamespaceResolver{}, nil
	}
	if err != nil {
		return NamespaceResolver{}, fmt.Errorf("get namespace %s: %w", name, err)
	}
	if !selection.IsOptedIn(namespace) {
		return NamespaceResolver{}, nil
	}

	clusterCandidates, err := r.listClusterCandidates(namespace)
	if err != nil {
		return NamespaceResolver{}, err
	}
	namespacedCandidates, err := r.listNamespacedCandidates(name)
	if err != nil {
		return NamespaceResolver{}, err
	}
	candidates := slices.Concat(clusterCandidates, namespacedCandidates)
	if len(candidates) == 0 {
		return NamespaceResolver{}, nil
	}

	limits, err := r.NamespaceLimits(name)
	if err != nil {
		return NamespaceResolver{}, err
	}
	return NamespaceResolver{namespace: namespace, candidates: candidates, limits: limits}, nil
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

// ClusterRestrictions returns the restrictions of the ClusterLoggerBindings that select the given object. It is for
// Sidenote's InferenceServices, which have their own logger but must still obey those.
func (r Resolver) ClusterRestrictions(object metav1.Object) (selection.Restrictions, error) {
	namespace, err := r.Namespaces.Get(object.GetNamespace())
	if err != nil {
		return nil, fmt.Errorf("get namespace %s: %w", object.GetNamespace(), err)
	}
	candidates, err := r.listClusterCandidates(namespace)
	if err != nil {
		return nil, err
	}
	_, bindings := selecting(candidates, object)
	return selection.RestrictOwnLogger(bindings), nil
}

// listClusterCandidates returns the ClusterLoggerBindings that apply in a namespace.
func (r Resolver) listClusterCandidates(namespace *corev1.Namespace) ([]candidate, error) {
	clusterBindings, err := r.Cluster.List(labels.Everything())
	if err != nil {
		return nil, fmt.Errorf("list ClusterLoggerBindings: %w", err)
	}
	var candidates []candidate
	for _, binding := range clusterBindings {
		if c, applies := newClusterCandidate(binding, namespace); applies {
			candidates = append(candidates, c)
		}
	}
	return candidates, nil
}

// listNamespacedCandidates returns the LoggerBindings that apply in a namespace.
func (r Resolver) listNamespacedCandidates(namespace string) ([]candidate, error) {
	loggerBindings, err := r.Namespaced.LoggerBindings(namespace).List(labels.Everything())
	if err != nil {
		return nil, fmt.Errorf("list LoggerBindings: %w", err)
	}
	var candidates []candidate
	for _, binding := range loggerBindings {
		if c, applies := newNamespacedCandidate(binding); applies {
			candidates = append(candidates, c)
		}
	}
	return candidates, nil
}

// NamespaceResolver resolves the Knative Services of one namespace. The zero value matches nothing.
type NamespaceResolver struct {
	namespace  *corev1.Namespace
	candidates []candidate
	limits     sidecar.NamespaceLimits
}

// Resolve returns the binding with the highest precedence that selects a Knative Service. It returns nil if there is
// none, or if the Service belongs to one of Sidenote's InferenceServices.
func (r NamespaceResolver) Resolve(service *servingv1.Service) *Match {
	candidates, bindings := selecting(r.candidates, service)
	if len(candidates) == 0 || selection.IsOwnedBySidenote(service) {
		return nil
	}
	decision := selection.Decide(bindings)
	winner := candidates[decision.Winner]

	loggedService := newLoggedService(service)
	loggedService.SetNamespaceMetadata(r.namespace)
	loggedService.IsLoggerClusterScoped = winner.meta.Namespace == ""
	loggedService.Limits = r.limits
	loggedService.Limits.HasRunningPods = service.Status.LatestCreatedRevisionName != ""

	if winner.spec.Logger != nil {
		loggedService.Logger = winner.spec.Logger.DeepCopy()
	}
	// The binding might have bypassed the defaulting webhook.
	loggedService.Logger.SetDefaults(context.Background())
	loggedService.Restrictions = decision.Restrictions

	// A stale status might hold the addresses of sinks that the spec no longer names.
	if winner.status.ObservedGeneration == winner.meta.Generation {
		loggedService.Sink = winner.status.Sink
		loggedService.DeadLetterSink = winner.status.DeadLetterSink
		sinkResolved := winner.status.GetCondition(v1beta1.SinkResolved)
		loggedService.SinkRefused = sinkResolved.GetReason() == v1beta1.ReasonSinkNotAllowed
	}

	return &Match{
		LoggedService: loggedService,
		Binding:       bindings[decision.Winner].Rank,
		BindingUID:    winner.meta.UID,
		NeedsTokens:   winner.status.NeedsTokens,
	}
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
