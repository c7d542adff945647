/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package binding says which binding binds a Knative Service, and how its model is logged then.
package binding

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	corev1listers "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"knative.dev/pkg/apis/duck"
	limitrangeinformer "knative.dev/pkg/client/injection/kube/informers/core/v1/limitrange"
	namespaceinformer "knative.dev/pkg/client/injection/kube/informers/core/v1/namespace"
	resourcequotainformer "knative.dev/pkg/client/injection/kube/informers/core/v1/resourcequota"
	"knative.dev/pkg/kmeta"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	clusterinformer "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1alpha1/clusterloggerbinding"
	bindinginformer "github.com/sidenote-dev/sidenote/pkg/client/injection/informers/bindings/v1alpha1/loggerbinding"
	v1alpha1listers "github.com/sidenote-dev/sidenote/pkg/client/listers/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

// Resolver are those of the cluster.
type Resolver struct {
	Namespaced v1alpha1listers.LoggerBindingLister
	Cluster    v1alpha1listers.ClusterLoggerBindingLister
	Namespaces corev1listers.NamespaceLister
	Ranges     corev1listers.LimitRangeLister
	Quotas     corev1listers.ResourceQuotaLister
}

// NewResolver returns the bindings of the injected informers.
func NewResolver(ctx context.Context) Resolver {
	return Resolver{
		bindinginformer.Get(ctx).Lister(), clusterinformer.Get(ctx).Lister(), namespaceinformer.Get(ctx).Lister(),
		limitrangeinformer.Get(ctx).Lister(), resourcequotainformer.Get(ctx).Lister(),
	}
}

// SelectionChangeHandler calls a function with each state of a binding or a namespace that changes which Knative Services are bound: not with
// those of a status.
func SelectionChangeHandler(call func(metav1.Object)) cache.ResourceEventHandler {
	with := func(object any) {
		if accessor, err := kmeta.DeletionHandlingAccessor(object); err == nil {
			call(accessor)
		}
	}
	return cache.ResourceEventHandlerFuncs{AddFunc: with, DeleteFunc: with, UpdateFunc: func(before, after any) {
		was, isObject := before.(metav1.Object)
		is, isStill := after.(metav1.Object)
		if isObject && isStill && (was.GetGeneration() != is.GetGeneration() || !maps.Equal(was.GetLabels(), is.GetLabels()) || is.GetDeletionTimestamp() != nil) {
			call(is)
		}
	}}
}

// Match is a Knative Service and the binding that binds it.
type Match struct {
	sidecar.Subject
	// Namespace and Name are those of the LoggerBinding. A ClusterLoggerBinding has no Namespace.
	Binding metav1.ObjectMeta
	// NeedsTokens says that the sinks of the namespaces ask for tokens.
	NeedsTokens bool
}

// Resolve returns what binds a Knative Service, or nil.
func (b Resolver) Resolve(service *servingv1.Service) (*Match, error) {
	in, err := b.ForNamespace(service.Namespace)
	if err != nil {
		return nil, err
	}
	return in.Resolve(service), nil
}

// NamespaceResolver are the bindings that can bind Knative Services of one namespace. The first that selects one binds it:
// ClusterLoggerBindings come first, so no tenant can prevent an audit, and then the older ones.
type NamespaceResolver struct {
	all    []candidate
	limits sidecar.NamespaceLimits
}

// ForNamespace returns the bindings that apply in a namespace. To ask for many Knative Services, call it once.
func (b Resolver) ForNamespace(name string) (in NamespaceResolver, err error) {
	namespace, err := b.Namespaces.Get(name)
	if apierrors.IsNotFound(err) || err == nil && namespace.Labels[bindings.IncludeLabelKey] != "true" {
		return in, nil
	}
	if err != nil {
		return in, fmt.Errorf("get the namespace: %w", err)
	}
	if in.all, err = b.general(namespace); err != nil {
		return in, err
	}
	own, err := b.Namespaced.LoggerBindings(name).List(labels.Everything())
	if err != nil {
		return in, fmt.Errorf("list LoggerBindings: %w", err)
	}
	for _, binding := range own {
		if c, applies := ofNamespace(binding); applies {
			in.all = append(in.all, c)
		}
	}
	slices.SortFunc(in.all, func(a, b candidate) int { return ComparePrecedence(a.meta, b.meta) })
	if len(in.all) > 0 {
		in.limits, err = b.NamespaceLimits(name)
	}
	return in, err
}

// ComparePrecedence says which of two bindings of a namespace comes first.
func ComparePrecedence(a, b metav1.Object) int {
	// A ClusterLoggerBinding has no namespace, and the empty string is the first one.
	return cmp.Or(cmp.Compare(a.GetNamespace(), b.GetNamespace()), a.GetCreationTimestamp().Compare(b.GetCreationTimestamp().Time), cmp.Compare(a.GetName(), b.GetName()))
}

// general returns the ClusterLoggerBindings that apply in a namespace.
func (b Resolver) general(namespace *corev1.Namespace) (all []candidate, err error) {
	everywhere, err := b.Cluster.List(labels.Everything())
	if err != nil {
		return nil, fmt.Errorf("list ClusterLoggerBindings: %w", err)
	}
	for _, binding := range everywhere {
		if c, applies := ofCluster(binding, namespace); applies {
			all = append(all, c)
		}
	}
	return all, nil
}

// Resolve returns what binds a Knative Service, or nil.
func (in NamespaceResolver) Resolve(service *servingv1.Service) *Match {
	i := slices.IndexFunc(in.all, func(c candidate) bool { return c.selects(service) })
	if i < 0 || IsOwnedBySidenote(service) {
		return nil
	}
	chosen := in.all[i]
	bound := &Match{subjectOf(service), *chosen.meta, chosen.status.NeedsTokens}
	if chosen.spec.Logger != nil {
		bound.Logger = chosen.spec.Logger.DeepCopy()
	}
	bound.Limits = in.limits
	bound.Limits.HasRunningPods = service.Status.LatestCreatedRevisionName != ""
	// No webhook may have set the defaults.
	bound.Logger.SetDefaults(context.Background())
	restrict(in.all, service, bound.Logger)
	if chosen.status.ObservedGeneration == chosen.meta.Generation {
		// A status of an earlier generation may have the addresses of other destinations.
		bound.Sink, bound.DeadLetterSink = chosen.status.Sink, chosen.status.DeadLetterSink
	}
	return bound
}

// NamespaceLimits returns those of a namespace for its pods.
func (b Resolver) NamespaceLimits(namespace string) (limits sidecar.NamespaceLimits, err error) {
	if limits.Ranges, err = b.Ranges.LimitRanges(namespace).List(labels.Everything()); err != nil {
		return limits, fmt.Errorf("list LimitRanges: %w", err)
	}
	if limits.Quotas, err = b.Quotas.ResourceQuotas(namespace).List(labels.Everything()); err != nil {
		return limits, fmt.Errorf("list ResourceQuotas: %w", err)
	}
	return limits, nil
}

// ApplyPayloadPolicy sets payload None in the logger of an InferenceService of Sidenote, if a ClusterLoggerBinding that selects it
// says payload None.
func (b Resolver) ApplyPayloadPolicy(object metav1.Object, logger *v1beta1.LoggerSpec) error {
	namespace, err := b.Namespaces.Get(object.GetNamespace())
	if err != nil {
		return fmt.Errorf("get the namespace: %w", err)
	}
	general, err := b.general(namespace)
	restrict(general, object, logger)
	return err
}

// restrict sets payload None if any ClusterLoggerBinding that selects an object says so.
func restrict(by []candidate, object metav1.Object, logger *v1beta1.LoggerSpec) {
	for _, c := range by {
		if c.meta.Namespace != "" {
			return
		}
		if c.spec.Logger != nil && c.spec.Logger.Payload == agentconfig.PayloadNone && c.selects(object) {
			logger.Payload = agentconfig.PayloadNone
		}
	}
}

// IsOwnSink reports whether a Knative Service is its own sink, and would receive its own events without end.
func (b *Match) IsOwnSink(service *servingv1.Service) bool {
	return b.Sink != nil && sidecar.URLTargetsService(b.Sink.URL, service.Name, service.Namespace, service.Status.URL)
}

// candidate is a binding that applies in a namespace.
type candidate struct {
	meta   *metav1.ObjectMeta
	spec   *v1alpha1.Binding
	status *v1alpha1.LoggerBindingStatus
	// name is that of the one Knative Service that it selects. If it is empty, the selector selects.
	name     string
	selector labels.Selector
}

// selects reports whether a binding selects an object. A label keeps one out of all LoggerBindings, as it does for Knative's
// own bindings.
func (c *candidate) selects(object metav1.Object) bool {
	switch {
	case c.meta.Namespace != "" && object.GetLabels()[duck.BindingExcludeLabel] == "true":
		return false
	case c.name != "":
		return c.name == object.GetName()
	}
	return c.selector.Matches(labels.Set(object.GetLabels()))
}

// BindingSelects reports whether a LoggerBinding selects a Knative Service.
func BindingSelects(binding *v1alpha1.LoggerBinding, service *servingv1.Service) bool {
	c, applies := ofNamespace(binding)
	return applies && binding.Namespace == service.Namespace && c.selects(service)
}

// ofNamespace returns a LoggerBinding as a candidate, unless it selects nothing.
func ofNamespace(b *v1alpha1.LoggerBinding) (c candidate, applies bool) {
	return candidate{&b.ObjectMeta, &b.Spec.Binding, &b.Status, b.Spec.Subject.Name, selectorOf(b.Spec.Subject.Selector)}, b.DeletionTimestamp == nil && b.Spec.Subject.Kind == "Service"
}

// ClusterBindingSelects reports whether a ClusterLoggerBinding selects a Knative Service of a namespace.
func ClusterBindingSelects(binding *v1alpha1.ClusterLoggerBinding, service *servingv1.Service, namespace *corev1.Namespace) bool {
	c, applies := ofCluster(binding, namespace)
	return applies && c.selects(service)
}

// ofCluster returns a ClusterLoggerBinding as a candidate, unless it selects nothing in a namespace.
func ofCluster(b *v1alpha1.ClusterLoggerBinding, namespace *corev1.Namespace) (c candidate, applies bool) {
	all := new(metav1.LabelSelector)
	return candidate{&b.ObjectMeta, &b.Spec.Binding, &b.Status, "", selectorOf(cmp.Or(b.Spec.Selector, all))},
		b.DeletionTimestamp == nil && namespace.Labels[bindings.IncludeLabelKey] == "true" && selectorOf(cmp.Or(b.Spec.NamespaceSelector, all)).Matches(labels.Set(namespace.Labels))
}

// selectorOf selects nothing if there is no selector, or an invalid one.
func selectorOf(selector *metav1.LabelSelector) labels.Selector {
	if selector != nil && len(selector.MatchExpressions) == 0 {
		// Most are so simple. There may be thousands, and to parse one takes a hundred times as long as to match.
		return labels.ValidatedSetSelector(selector.MatchLabels)
	}
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	if err != nil {
		return labels.Nothing()
	}
	return parsed
}

// IsOwnedBySidenote reports whether an InferenceService of Sidenote makes a Knative Service. It has its own logger.
func IsOwnedBySidenote(service *servingv1.Service) bool {
	owner := metav1.GetControllerOfNoCopy(service)
	return owner != nil && owner.Kind == "InferenceService" && schema.FromAPIVersionAndKind(owner.APIVersion, owner.Kind).Group == serving.GroupName
}

// The labels that KServe gives the Knative Services of its InferenceServices.
const (
	kserveInferenceServiceLabelKey = "serving.kserve.io/inferenceservice"
	kserveComponentLabelKey        = "component"
)

// IsOwnedByKServe reports whether KServe makes a Knative Service.
func IsOwnedByKServe(service *servingv1.Service) bool {
	return service.Labels[kserveInferenceServiceLabelKey] != ""
}

// subjectOf returns a Knative Service as the subject of a binding. The events of a component of KServe name its
// InferenceService and the component; those of any other Knative Service name the Knative Service and a predictor.
// KServe copies the annotations and labels of its InferenceService to the template, and the objects that it compares
// by a dry run lack the Service's own annotations.
func subjectOf(service *servingv1.Service) sidecar.Subject {
	subject := sidecar.Subject{
		Namespace: service.Namespace, Service: service.Name, ControllerService: "controller",
		InferenceService: service.Name, Component: v1beta1.PredictorComponent,
		Logger:   new(v1beta1.LoggerSpec),
		Metadata: metadata.Object{Annotations: service.Annotations, Labels: service.Labels},
	}
	if !IsOwnedByKServe(service) {
		return subject
	}
	subject.InferenceService = service.Labels[kserveInferenceServiceLabelKey]
	subject.Metadata = metadata.Object{Annotations: service.Spec.Template.Annotations, Labels: service.Spec.Template.Labels}
	switch component := v1beta1.ComponentType(service.Labels[kserveComponentLabelKey]); component {
	case v1beta1.TransformerComponent, v1beta1.ExplainerComponent:
		subject.Component = component
	}
	return subject
}

// DesiredAgent returns the agent of a new template, which names the binding: its owner may read no ClusterLoggerBinding.
func (b *Match) DesiredAgent(ctx context.Context, cluster *config.Config) *sidecar.Agent {
	agent := b.Subject.DesiredAgent(ctx, cluster)
	agent.Binding = "LoggerBinding " + b.Binding.Name
	if b.Binding.Namespace == "" {
		agent.Binding = "Cluster" + agent.Binding
		if b.HasNamespaceLocalSinks(cluster.Logger) {
			agent.Audience, agent.DeadLetterAudience = b.ownAudiences(cluster.Logger)
		}
	}
	return agent
}

// ownAudiences returns the audiences of sinks that each namespace has. Admission doesn't know their addresses, and has to give
// the same agent as the controller.
func (b *Match) ownAudiences(cluster *config.Logger) (sink, deadLetterSink string) {
	if !b.NeedsTokens {
		return "", ""
	}
	events, deadLetters := b.Destinations(cluster)
	if deadLetters != nil {
		deadLetterSink = v1beta1.DefaultAudience(*deadLetters)
	}
	return v1beta1.DefaultAudience(*events), deadLetterSink
}
