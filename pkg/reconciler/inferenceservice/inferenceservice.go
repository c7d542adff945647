/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package inferenceservice reconciles InferenceServices: each component becomes a Knative Service with the agent in
// front of its model.
package inferenceservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"knative.dev/pkg/apis"
	"knative.dev/pkg/controller"
	pkgreconciler "knative.dev/pkg/reconciler"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"
	servingv1listers "knative.dev/serving/pkg/client/listers/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/binding"
	"github.com/sidenote-dev/sidenote/pkg/knativeservice"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/conditions"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/settingsserver"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

// Reconciler makes the state of the cluster that of an InferenceService.
type Reconciler struct {
	Serving   servingclientset.Interface
	Services  servingv1listers.ServiceLister
	Bindings  binding.Resolver
	Documents *settingsserver.Builder
}

// ReconcileKind implements the generated Interface.
func (r *Reconciler) ReconcileKind(ctx context.Context, is *v1beta1.InferenceService) pkgreconciler.Event {
	before := is.Status.DeepCopy()
	problems := make(v1beta1.Problems)
	var errs []error
	for _, component := range v1beta1.ComponentTypes() {
		if is.Spec.Component(component) == nil {
			is.Status.RemoveComponent(component)
			errs = append(errs, r.remove(ctx, is, component))
		}
	}
	for _, component := range is.Spec.Components() {
		c := reconciliation{Reconciler: r, Component: knativeservice.NewComponent(is, component), problems: make(v1beta1.Problems)}
		errs = append(errs, c.reconcile(ctx))
		for condition, found := range c.problems {
			for _, problem := range found {
				if component != v1beta1.PredictorComponent {
					problem.Message = fmt.Sprintf("logger of the %s: %s", component, problem.Message)
				}
				problems[condition] = append(problems[condition], problem)
			}
		}
	}
	if is.Spec.HasLogger() {
		is.Status.MarkLoggers(problems)
	} else {
		is.Status.ClearLogger()
	}
	conditions.Record(ctx, is, &before.Status, &is.Status.Status, v1beta1.LoggerConditions()...)
	return cmp.Or(errors.Join(errs...), settingsserver.RequeueIfUnresolved(problems))
}

// reconciliation is that of one component.
type reconciliation struct {
	*Reconciler
	knativeservice.Component
	// problems are those of its logger.
	problems v1beta1.Problems
}

// reconcile makes the component's Knative Service what the owner describes, and says in the status what came of it.
func (r *reconciliation) reconcile(ctx context.Context) error {
	live, err := r.service(ctx, r.InferenceService, r.Type)
	if err != nil {
		return err
	}
	if live != nil && !metav1.IsControlledBy(live, r.InferenceService) {
		r.InferenceService.Status.MarkServiceNotOwned(r.Type, live.Name)
		return fmt.Errorf("the Knative Service %q is not owned by this InferenceService", live.Name)
	}
	var agent *sidecar.Agent
	if r.Spec.Logger == nil {
		r.InferenceService.Status.SetLogger(r.Type, nil)
	} else if agent, err = r.log(ctx); err != nil {
		return err
	}
	service, err := r.apply(ctx, live, agent)
	switch {
	case apierrors.IsConflict(err):
		// The informer is behind.
		return err
	case err != nil:
		r.InferenceService.Status.MarkServiceRejected(r.Type, explained(ctx, r.InferenceService, errors.Unwrap(err)))
		if service = live; live == nil {
			return err
		}
	default:
		r.InferenceService.Status.PropagateService(r.Type, service)
	}
	r.report(service, agent)
	return err
}

// settings resolves the sinks, and returns what running agents follow, or nil if they keep what they have.
func (r *reconciliation) settings(ctx context.Context, documents *settingsserver.Builder) (sidecar.Subject, *agentconfig.Settings, error) {
	is, subject, cluster := r.InferenceService, r.Subject(), config.FromContext(ctx)
	subject.Logger = subject.Logger.DeepCopy()
	if err := r.Bindings.ApplyPayloadPolicy(is, subject.Logger); err != nil {
		return subject, nil, err
	}
	if last := is.Status.GetLogger(r.Type); last != nil && is.Status.ObservedGeneration == is.Generation {
		subject.Sink, subject.DeadLetterSink = last.Sink, last.DeadLetterSink
	}
	documents.ResolveSinks(ctx, is, &subject, func(url *apis.URL) bool { return leadsBack(is, url) }, cluster.Logger, r.problems)
	settings, err := documents.Settings(ctx, subject, cluster, r.problems)
	return subject, settings, err
}

// log returns the agent of a new template, and says in the status what events have.
func (r *reconciliation) log(ctx context.Context) (*sidecar.Agent, error) {
	subject, settings, err := r.settings(ctx, r.Documents)
	if err != nil {
		return nil, err
	}
	status := &v1beta1.LoggerStatus{Mode: r.Spec.Logger.Mode, Sink: subject.Sink, DeadLetterSink: subject.DeadLetterSink}
	if settings != nil {
		status.Attributes, status.HeaderAttributes = slices.Sorted(maps.Keys(settings.Metadata)), slices.Sorted(maps.Keys(settings.Headers))
	}
	r.InferenceService.Status.SetLogger(r.Type, status)
	if subject.Sink == nil {
		r.problems.Add(v1beta1.LoggerReady, "NoSink", "the sink has no address: the model serves, and no event is sent")
	}
	subject.Limits, err = r.Bindings.NamespaceLimits(r.InferenceService.Namespace)
	agent := subject.DesiredAgent(ctx, config.FromContext(ctx))
	if conflict := sidecar.CheckPortConflict(r.Spec.Containers); conflict != nil && !agent.FitsQueueProxy() {
		r.problems.Add(v1beta1.LoggerReady, "NoAgent", conflict.Error()+"; until then no event is sent")
		agent = nil
	}
	return agent, err
}

// apply writes the component's Knative Service, if it isn't what it is to be.
func (r *reconciliation) apply(ctx context.Context, live *servingv1.Service, agent *sidecar.Agent) (service *servingv1.Service, err error) {
	desired, rollout := knativeservice.DesiredService(ctx, r.Component, live, agent, r.problems)
	client, done := r.Serving.ServingV1().Services(r.InferenceService.Namespace), ""
	switch {
	case live == nil:
		service, err = client.Create(ctx, desired, metav1.CreateOptions{})
		done = "Created"
	case equality.Semantic.DeepEqual(live, desired):
		service = live
	default:
		// The cache has only a part of them, and the API server keeps its own.
		desired.ManagedFields = nil
		if service, err = client.Update(ctx, desired, metav1.UpdateOptions{}); err == nil && service.ResourceVersion != live.ResourceVersion {
			done = "Updated"
		}
	}
	if err != nil {
		return nil, fmt.Errorf("write Knative Service %q: %w", desired.Name, err)
	}
	if done != "" {
		controller.GetEventRecorder(ctx).Eventf(r.InferenceService, corev1.EventTypeNormal, done, "%s Knative Service %q", done, desired.Name)
	}
	r.InferenceService.Status.SetRollout(r.Type, rollout.Latest, rollout.Previous)
	return service, nil
}

// report says in the status what the agents of a Knative Service are.
func (r *reconciliation) report(service *servingv1.Service, next *sidecar.Agent) {
	record, status := sidecar.GetInjectionRecord(&service.Spec.Template), r.InferenceService.Status.GetLogger(r.Type)
	if next == nil || record == nil || record.Agent == nil || status == nil {
		return
	}
	place, err := sidecar.DescribePlacement(&service.Spec.Template, next)
	if err != nil {
		r.problems.Add(v1beta1.LoggerReady, "NoAgent", err.Error())
	}
	status.AgentImage, status.AgentPlace = record.Agent.Image, place
	sidecar.ReportProblems("the template", &service.Spec.Template, next, r.problems)
}

// service returns a component's Knative Service, or nil. What follows from an old state could move traffic, so it asks
// the API server if the informer is behind.
func (r *Reconciler) service(ctx context.Context, is *v1beta1.InferenceService, component v1beta1.ComponentType) (*servingv1.Service, error) {
	service, err := r.Services.Services(is.Namespace).Get(is.ServiceName(component))
	if err == nil && service.Generation < is.Status.Components[component].ServiceGeneration {
		service, err = r.Serving.ServingV1().Services(is.Namespace).Get(ctx, service.Name, metav1.GetOptions{})
	}
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	return service, err
}

// remove deletes the Knative Service of a component that the InferenceService no longer has.
func (r *Reconciler) remove(ctx context.Context, is *v1beta1.InferenceService, component v1beta1.ComponentType) error {
	live, err := r.service(ctx, is, component)
	if err != nil || live == nil || live.DeletionTimestamp != nil || !metav1.IsControlledBy(live, is) {
		return err
	}
	err = r.Serving.ServingV1().Services(live.Namespace).Delete(ctx, live.Name, *metav1.NewPreconditionDeleteOptions(string(live.UID)))
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete Knative Service %q: %w", live.Name, err)
	}
	controller.GetEventRecorder(ctx).Eventf(is, corev1.EventTypeNormal, "Deleted", "Deleted Knative Service %q", live.Name)
	return nil
}

// explained adds to the refusal of a Knative Service what admission would say of its InferenceService now: it names
// fields that the owner has, and remedies. Serving's configuration may have changed since admission, or no webhook saw
// the object.
func explained(ctx context.Context, is *v1beta1.InferenceService, refusal error) error {
	if violations := knativeservice.Validate(ctx, is).Filter(apis.ErrorLevel); violations != nil {
		return fmt.Errorf("%w; %w", refusal, violations)
	}
	return refusal
}

// leadsBack reports whether the address of a sink is that of the InferenceService or of a component. Events that a
// component gets make further events of each one behind it.
func leadsBack(is *v1beta1.InferenceService, sink *apis.URL) bool {
	return slices.ContainsFunc(is.Spec.Components(), func(component v1beta1.ComponentType) bool {
		return sidecar.URLTargetsService(sink, is.ServiceName(component), is.Namespace, is.Status.Components[component].URL)
	})
}
