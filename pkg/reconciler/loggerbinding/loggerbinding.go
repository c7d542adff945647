/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package loggerbinding reconciles LoggerBindings and ClusterLoggerBindings: it says how far Knative Services follow,
// and gives them the agent if the owner of the binding asks for that now. Admission gives it together with the changes
// of their owners.
package loggerbinding

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/controller"
	pkgreconciler "knative.dev/pkg/reconciler"
	"knative.dev/serving/pkg/apis/serving"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"
	servingv1listers "knative.dev/serving/pkg/client/listers/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	"github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1alpha1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/binding"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/conditions"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/settingsserver"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

// Reconciler has what both kinds of bindings need.
type Reconciler struct {
	Serving   servingclientset.Interface
	Services  servingv1listers.ServiceLister
	Bindings  binding.Resolver
	Documents *settingsserver.Builder
}

// LoggerBindings reconciles LoggerBindings.
type LoggerBindings struct{ *Reconciler }

// ClusterLoggerBindings reconciles ClusterLoggerBindings.
type ClusterLoggerBindings struct{ *Reconciler }

// ReconcileKind implements the generated Interface.
func (r LoggerBindings) ReconcileKind(ctx context.Context, b *v1alpha1.LoggerBinding) pkgreconciler.Event {
	services, err := r.Services.Services(b.Namespace).List(labels.Everything())
	if err != nil {
		return err
	}
	services = slices.DeleteFunc(services, func(service *servingv1.Service) bool {
		return !binding.BindingSelects(b, service) || binding.IsOwnedBySidenote(service)
	})
	missing := ""
	if namespace, err := r.Bindings.Namespaces.Get(b.Namespace); err == nil && namespace.Labels[bindings.IncludeLabelKey] != "true" {
		missing = "the namespace isn't included: label it " + bindings.IncludeLabelKey + "=true"
	} else if name := b.Spec.Subject.Name; name != "" && len(services) == 0 {
		missing = fmt.Sprintf("spec.subject.name is %q, and there is no such Knative Service that can be bound: create it, or write another name", name)
	}
	return r.reconcile(ctx, subjects{b, b.ObjectMeta, &b.Spec.Binding, &b.Status, services, missing})
}

// ReconcileKind implements the generated Interface.
func (r ClusterLoggerBindings) ReconcileKind(ctx context.Context, b *v1alpha1.ClusterLoggerBinding) pkgreconciler.Event {
	services, err := r.Services.List(labels.Everything())
	if err != nil {
		return err
	}
	services = slices.DeleteFunc(services, func(service *servingv1.Service) bool {
		namespace, err := r.Bindings.Namespaces.Get(service.Namespace)
		return err != nil || !binding.ClusterBindingSelects(b, service, namespace)
	})
	return r.reconcile(ctx, subjects{b, b.ObjectMeta, &b.Spec.Binding, &b.Status, services, ""})
}

// subjects are the Knative Services that a binding selects.
type subjects struct {
	of       runtime.Object
	meta     metav1.ObjectMeta
	spec     *v1alpha1.Binding
	status   *v1alpha1.LoggerBindingStatus
	services []*servingv1.Service
	// missing says what there has to be before the binding can select any, or is empty.
	missing string
}

func (r *Reconciler) reconcile(ctx context.Context, s subjects) error {
	before, problems := s.status.DeepCopy(), make(v1beta1.Problems)
	followers, err := r.follow(s)
	if err != nil {
		return err
	}
	r.resolve(ctx, s, followers, problems)
	rollout := decide(ctx, s, followers, time.Now(), problems)
	s.status.MarkLogger(problems)
	s.status.MarkSubjects(rollout.states, rollout.newRevisions, s.missing)
	conditions.Record(ctx, s.of, &before.Status, &s.status.Status, v1beta1.SinkResolved, v1alpha1.SubjectsBound)
	// The addresses are those of this generation.
	s.status.ObservedGeneration = s.meta.Generation
	var due []*follower
	if before.ObservedGeneration == s.meta.Generation {
		// Admission adds the agent, with the addresses in the stored status. To store them starts the next reconciliation.
		due = rollout.due()
	}
	return cmp.Or(errors.Join(r.rollOut(ctx, s.of, due), r.discard(ctx, rollout.replaced)), settingsserver.RequeueIfUnresolved(problems))
}

// follow returns the selected Knative Services in the order of their names, each with what binds it.
func (r *Reconciler) follow(s subjects) (followers []*follower, err error) {
	slices.SortFunc(s.services, func(a, b *servingv1.Service) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	var in binding.NamespaceResolver
	for i, service := range s.services {
		if i == 0 || service.Namespace != s.services[i-1].Namespace {
			if in, err = r.Bindings.ForNamespace(service.Namespace); err != nil {
				return nil, err
			}
		}
		if bound := in.Resolve(service); bound != nil && service.DeletionTimestamp == nil {
			followers = append(followers, &follower{service: service, bound: bound})
		}
	}
	return followers, nil
}

// resolve sets the sinks of the followers, and says which have no address. If all namespaces have the same sinks, the
// status shows them.
func (r *Reconciler) resolve(ctx context.Context, s subjects, followers []*follower, problems v1beta1.Problems) {
	cluster, last := config.FromContext(ctx).Logger, sidecar.Subject{Logger: cmp.Or(s.spec.Logger, new(v1beta1.LoggerSpec))}
	if s.status.ObservedGeneration == s.meta.Generation {
		last.Sink, last.DeadLetterSink = s.status.Sink, s.status.DeadLetterSink
	}
	s.status.Sink, s.status.DeadLetterSink = nil, nil
	resolved := func(namespace string) sidecar.Subject {
		subject := last
		subject.Namespace = namespace
		r.Documents.ResolveSinks(ctx, s.of, &subject, func(*apis.URL) bool { return false }, cluster, problems)
		return subject
	}
	var sinks sidecar.Subject
	isShared := s.meta.Namespace != "" || !last.HasNamespaceLocalSinks(cluster)
	if isShared {
		sinks = resolved(s.meta.Namespace)
		s.status.Sink, s.status.DeadLetterSink = sinks.Sink, sinks.DeadLetterSink
	}
	for _, f := range followers {
		if f.bound.Binding.UID != s.meta.UID {
			continue
		}
		if !isShared && f.service.Namespace != sinks.Namespace {
			sinks = resolved(f.service.Namespace)
		}
		f.bound.Sink, f.bound.DeadLetterSink = sinks.Sink, sinks.DeadLetterSink
		s.status.NeedsTokens = s.status.NeedsTokens || asksForToken(sinks.Sink) || asksForToken(sinks.DeadLetterSink)
	}
	// It stays while no Knative Service follows, so the next one gets its token at once.
	s.status.NeedsTokens = s.status.NeedsTokens && !isShared
	for _, f := range followers {
		f.bound.NeedsTokens = s.status.NeedsTokens
	}
}

func asksForToken(sink *duckv1.Addressable) bool { return sink != nil && sink.Audience != nil }

// rollOut adds the agent to Knative Services. Their status changes when they become ready, and that starts the next
// reconciliation.
func (r *Reconciler) rollOut(ctx context.Context, of runtime.Object, due []*follower) (err error) {
	for _, f := range due {
		if failure := r.give(ctx, f); failure != nil {
			err = errors.Join(err, fmt.Errorf("update Knative Service %q: %w", f.service.Name, failure))
			continue
		}
		controller.GetEventRecorder(ctx).Eventf(of, corev1.EventTypeNormal, "AgentAdded", "Added the agent to Knative Service %s/%s", f.service.Namespace, f.service.Name)
	}
	return err
}

// discard deletes the first Revision of new Knative Services, which have another one with the agent. It hasn't served,
// and may hold the GPU that the other one waits for: with a min-scale Knative Serving keeps its pods until they have
// loaded the model, and a minute longer.
func (r *Reconciler) discard(ctx context.Context, replaced []*servingv1.Service) (err error) {
	for _, service := range replaced {
		latest := sidecar.LatestRevision(service)
		if latest == "" || service.Status.GetCondition(servingv1.ServiceConditionConfigurationsReady).IsFalse() {
			// There is no other one yet, or it failed.
			continue
		}
		first := metav1.ListOptions{
			LabelSelector: labels.Set{serving.ServiceLabelKey: service.Name, serving.ConfigurationGenerationLabelKey: "1"}.String(),
			// The first one has the agent if somebody copied the Knative Service with its annotations.
			FieldSelector: fields.OneTermNotEqualSelector(metav1.ObjectNameField, latest).String(),
		}
		if failure := r.Serving.ServingV1().Revisions(service.Namespace).DeleteCollection(ctx, metav1.DeleteOptions{}, first); failure != nil {
			err = errors.Join(err, fmt.Errorf("delete the first Revision of Knative Service %q: %w", service.Name, failure))
		}
	}
	return err
}

// give updates the template of a Knative Service. It reads the Knative Service first, because the cache leaves out some
// annotations.
func (r *Reconciler) give(ctx context.Context, f *follower) error {
	client := r.Serving.ServingV1().Services(f.service.Namespace)
	updated, err := client.Get(ctx, f.service.Name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	if updated.Generation != f.service.Generation {
		return apierrors.NewConflict(servingv1.Resource("services"), f.service.Name, errors.New("the cache is behind"))
	}
	updated.Spec.Template = *sidecar.Inject(sidecar.Remove(servingContext(ctx, updated), nil, &updated.Spec.Template), f.agent)
	sidecar.RecordRolloutAttempt(updated, f.bound.Binding.UID)
	_, err = client.Update(ctx, updated, metav1.UpdateOptions{})
	return err
}
