/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package loggerbinding reconciles LoggerBindings and ClusterLoggerBindings. It resolves their sinks and reports the
// state of each selected Knative Service.
//
// Normally the webhook injects the agent sidecar when the user next changes a template. The reconciler triggers the
// injection itself in two cases: the binding has rollout: Now or Always, or the Knative Service is new and not serving
// yet. It never does so for a Knative Service that KServe owns.
//
// A binding that amends gets only a status. The settings servers apply it.
package loggerbinding

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"knative.dev/pkg/apis"
	"knative.dev/pkg/controller"
	pkgreconciler "knative.dev/pkg/reconciler"
	"knative.dev/serving/pkg/apis/serving"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
	servingclientset "knative.dev/serving/pkg/client/clientset/versioned"
	servingv1listers "knative.dev/serving/pkg/client/listers/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/conditions"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/revisioncache"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/settingsserver"
)

// refusalRetryInterval is how soon a refused write is tried again. The controller cannot watch a cluster's policies.
const refusalRetryInterval = time.Minute

// errStaleCache means that a Knative Service has changed since it was cached, perhaps through the rollout itself.
var errStaleCache = apierrors.NewConflict(servingv1.Resource("services"), "", errors.New("the informer cache is stale"))

// Reconciler holds the dependencies and logic that both kinds of binding share.
type Reconciler struct {
	ServingClient   servingclientset.Interface
	ServiceLister   servingv1listers.ServiceLister
	BindingResolver binding.Resolver
	SettingsBuilder *settingsserver.Builder
	RevisionCache   *revisioncache.Cache
	// GetInferenceService returns one of Sidenote's InferenceServices, or nil if it or its CRD does not exist.
	GetInferenceService func(ctx context.Context, namespace, name string) (*v1beta1.InferenceService, error)

	// unlogged maps the UID of a binding to its latest rolloutPlan.unlogged.
	unlogged sync.Map
	// overruled maps the UID of a binding to the number of Knative Services for which its restrictions are overruled.
	overruled sync.Map
	// failures maps the UID of a binding to its latest rolloutPlan.failures. The status is too short to hold them.
	failures sync.Map
	// failureCount is the source of failedWrite.sequence.
	failureCount atomic.Uint64
}

// NamespacedReconciler reconciles LoggerBindings.
type NamespacedReconciler struct {
	*Reconciler
}

// ReconcileKind implements the generated reconciler interface.
func (r NamespacedReconciler) ReconcileKind(ctx context.Context, b *bindingsv1beta1.LoggerBinding) pkgreconciler.Event {
	services, err := r.ServiceLister.Services(b.Namespace).List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list Knative Services: %w", err)
	}
	view := bindingView{Binding: selection.FromLoggerBinding(b), object: b}
	checkSelection := func(count int) error { return r.checkSelection(b, count) }
	if view.Amends() {
		return r.reconcileAmendment(ctx, view, services, checkSelection)
	}
	services = slices.DeleteFunc(services, func(service *servingv1.Service) bool {
		return b.Spec.Subject.Kind != "Service" || !view.Selects(service) || selection.IsOwnedBySidenote(service)
	})
	return r.reconcile(ctx, view, services, checkSelection(len(services)))
}

// checkSelection explains what prevents a LoggerBinding that selects count Knative Services from binding any. It returns
// nil if nothing does. A selector that currently matches nothing is not a problem.
func (r *Reconciler) checkSelection(b *bindingsv1beta1.LoggerBinding, count int) error {
	namespace, err := r.BindingResolver.Namespaces.Get(b.Namespace)
	if err == nil && !selection.IsOptedIn(namespace) {
		return fixable.Errorf("the namespace has not opted in to bindings").
			WithRemedy("add the label %s=true", bindings.IncludeLabelKey)
	}
	if b.Spec.Subject.Name != "" && count == 0 {
		return fixable.Errorf("Knative Service %q does not exist or cannot be bound", b.Spec.Subject.Name).
			WithRemedy("create it or change spec.subject.name")
	}
	return nil
}

// ClusterReconciler reconciles ClusterLoggerBindings.
type ClusterReconciler struct {
	*Reconciler
}

// ReconcileKind implements the generated reconciler interface.
func (r ClusterReconciler) ReconcileKind(ctx context.Context, b *bindingsv1beta1.ClusterLoggerBinding) pkgreconciler.Event {
	services, err := r.ServiceLister.List(labels.Everything())
	if err != nil {
		return fmt.Errorf("list Knative Services: %w", err)
	}
	view := bindingView{Binding: selection.FromClusterBinding(b), object: b}
	amends := view.Amends()
	services = slices.DeleteFunc(services, func(service *servingv1.Service) bool {
		namespace, err := r.BindingResolver.Namespaces.Get(service.Namespace)
		if err != nil || !view.SelectsNamespace(namespace) {
			return true
		}
		return !amends && (!selection.IsOptedIn(namespace) || !view.Selects(service))
	})
	if amends {
		return r.reconcileAmendment(ctx, view, services, func(int) error { return nil })
	}
	return r.reconcile(ctx, view, services, nil)
}

// bindingView is the LoggerBinding or ClusterLoggerBinding that is being reconciled.
type bindingView struct {
	selection.Binding
	object runtime.Object
}

// reconcile updates the status of a binding and advances its rollout. services are the Knative Services that the
// binding selects. selectionErr explains why the binding cannot apply to any Service, and is nil if it can.
func (r *Reconciler) reconcile(
	ctx context.Context, b bindingView, services []*servingv1.Service, selectionErr error,
) error {
	oldStatus := b.Status.DeepCopy()
	problems := make(v1beta1.Problems)

	subjects, err := r.matchSubjects(ctx, services)
	if err != nil {
		return err
	}
	sharedProblems := r.resolveSinks(ctx, b, subjects, problems)
	if selectionErr != nil {
		sharedProblems.Add(bindingsv1beta1.SubjectsBound, "NothingSelected", selectionErr)
	}
	b.Status.Problems = sharedProblems.Statuses()
	plan := planRollout(ctx, b, subjects, time.Now())
	if failures, found := r.failures.Load(b.UID); found && plan.isEnabled {
		plan.recallFailures(failures.(map[string]failedWrite))
	}

	// The webhook performs the injection and reads the sink addresses from the stored status. For a new generation,
	// wait until the status has been stored. That update triggers another reconcile.
	var injectErr error
	if oldStatus.ObservedGeneration == b.Generation {
		candidates, freeSlots := plan.nextBatch()
		injectErr = errors.Join(
			r.injectAgents(ctx, b, plan.newSubjects, len(plan.newSubjects)),
			r.injectAgents(ctx, b, candidates, freeSlots))
	}
	deleteErr := r.deleteFirstRevisions(ctx, plan.injectedBeforeServing)

	plan.completeStatuses(b, problems)
	r.unlogged.Store(b.UID, plan.unlogged)
	r.overruled.Store(b.UID, countOverruled(plan.statuses))
	r.failures.Store(b.UID, plan.failures)
	b.Status.MarkLogger(problems)
	b.Status.MarkRestrictions(sets.List(plan.restrictions), plan.isBanned)
	b.Status.MarkSubjects(plan.statuses, plan.pendingNames(), selectionErr)
	conditions.RecordTransitions(ctx, b.object, &oldStatus.Status, &b.Status.Status,
		v1beta1.SinkResolved, bindingsv1beta1.SubjectsBound)
	// The sink addresses in the status now belong to this generation.
	b.Status.ObservedGeneration = b.Generation

	if err := errors.Join(injectErr, deleteErr); err != nil {
		return err
	}
	if slices.ContainsFunc(subjects, func(s *subject) bool { return isRefusal(s.failure.err) }) {
		return controller.NewRequeueAfter(refusalRetryInterval)
	}
	return settingsserver.RequeueIfUnresolved(problems)
}

// visitServices calls visit for each Knative Service that is not being deleted, with the resolver of its namespace. It
// sorts services by namespace and name.
func (r *Reconciler) visitServices(
	ctx context.Context, services []*servingv1.Service, visit func(*servingv1.Service, binding.NamespaceResolver) error,
) (err error) {
	slices.SortFunc(services, func(a, b *servingv1.Service) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})

	var resolver binding.NamespaceResolver
	for i, service := range services {
		isFirstInNamespace := i == 0 || service.Namespace != services[i-1].Namespace
		if isFirstInNamespace {
			resolver, err = r.BindingResolver.ForNamespace(service.Namespace, config.FromContext(ctx).Logger)
			if err != nil {
				return fmt.Errorf("resolve bindings in namespace %q: %w", service.Namespace, err)
			}
		}
		if service.DeletionTimestamp != nil {
			continue
		}
		if err := visit(service, resolver); err != nil {
			return err
		}
	}
	return nil
}

// matchSubjects pairs each Knative Service with the binding that takes precedence for it, sorted by namespace and name.
// It skips those that are being deleted, and those that no binding applies to unless an InferenceService is the cause.
func (r *Reconciler) matchSubjects(ctx context.Context, services []*servingv1.Service) ([]*subject, error) {
	var subjects []*subject
	err := r.visitServices(ctx, services, func(service *servingv1.Service, resolver binding.NamespaceResolver) (err error) {
		s := &subject{service: service, match: resolver.Resolve(service), problems: make(v1beta1.Problems)}
		if s.match != nil {
			s.olderRevisions, err = r.RevisionCache.ListOlder(ctx, service)
		}
		if s.match != nil || selection.IsOwnedBySidenote(service) {
			subjects = append(subjects, s)
		}
		return err
	})
	return subjects, err
}

// resolveSinks resolves the sinks of a binding, and sets them on the subjects for which the binding takes precedence.
// subjects must be sorted by namespace. Every failure is added to problems.
//
// If all namespaces share the same sinks, resolveSinks writes the addresses to the status and returns the failures. If
// each namespace has its own sinks, the status has no addresses, and each subject gets the failures of its namespace in
// sinkProblems.
func (r *Reconciler) resolveSinks(
	ctx context.Context, b bindingView, subjects []*subject, problems v1beta1.Problems,
) v1beta1.Problems {
	loggerConfig := config.FromContext(ctx).Logger

	// The addresses in the status are the fallback for sinks that cannot be resolved now. Ignore the status of an older
	// generation, whose addresses might belong to different sinks.
	base := sidecar.LoggedService{Logger: b.Logger()}
	base.Amendments.IsLoggerClusterScoped = b.IsClusterScoped()
	if b.Status.ObservedGeneration == b.Generation {
		base.Sink = b.Status.Sink
		base.DeadLetterSink = b.Status.DeadLetterSink
	}
	resolveInNamespace := func(namespace string) (sidecar.LoggedService, v1beta1.Problems) {
		result := base
		result.Namespace = namespace
		// Sink loops are detected per Knative Service, in subject.evaluate.
		isSinkLoop := func(*apis.URL) bool { return false }
		sinkProblems := make(v1beta1.Problems)
		r.SettingsBuilder.ResolveSinks(ctx, b.object, &result, isSinkLoop, loggerConfig, sinkProblems)
		problems.Merge("", sinkProblems)
		return result, sinkProblems
	}

	var sinks sidecar.LoggedService
	var namespaceProblems v1beta1.Problems
	sharedProblems := make(v1beta1.Problems)
	hasPerNamespaceSinks := b.IsClusterScoped() && base.HasSinkRefWithoutNamespace(loggerConfig)
	if !hasPerNamespaceSinks {
		sinks, sharedProblems = resolveInNamespace(b.Namespace)
	}
	b.Status.SetSink(sinks.Sink)
	b.Status.DeadLetterSink = sinks.DeadLetterSink

	// NeedsTokens is sticky: it stays set while no Knative Service is selected, so that the next Service gets its token
	// when it is created.
	needsTokens := b.Status.NeedsTokens
	for _, s := range subjects {
		if !s.isGovernedBy(b) {
			continue
		}
		if hasPerNamespaceSinks && s.service.Namespace != sinks.Namespace {
			sinks, namespaceProblems = resolveInNamespace(s.service.Namespace)
		}
		s.sinkProblems = namespaceProblems
		s.match.Sink = sinks.Sink
		s.match.SinkRefused = sinks.SinkRefused
		s.match.DeadLetterSink = sinks.DeadLetterSink
		if s.match.HasSinkWithAudience() {
			needsTokens = true
		}
	}

	b.Status.NeedsTokens = needsTokens && hasPerNamespaceSinks
	for _, s := range subjects {
		if s.isGovernedBy(b) {
			s.match.NeedsTokens = b.Status.NeedsTokens
		}
	}
	return sharedProblems
}

// injectAgents injects the agent into up to freeSlots Knative Services, continuing after errors. A write that was
// certainly rejected takes no slot, so that one team's policy does not hold up the others. No requeue is needed for the
// next batch: the Services' status changes when they become ready, which triggers a reconcile.
func (r *Reconciler) injectAgents(ctx context.Context, b bindingView, candidates []*subject, freeSlots int) error {
	var errs []error
	for _, s := range candidates {
		if freeSlots <= 0 {
			break
		}
		err := r.injectAgent(ctx, s)
		s.failure = failedWrite{}
		// A stale cache may hide an update in progress, so the subject keeps its slot and its place in the queue.
		if err != nil && !errors.Is(err, errStaleCache) {
			s.failure = failedWrite{sequence: r.failureCount.Add(1), err: err}
		}
		if isRefusal(err) {
			continue
		}
		if !apierrors.IsConflict(s.failure.err) {
			freeSlots--
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("inject the sidecar into Knative Service %q: %w", s.service.Name, err))
			continue
		}
		controller.GetEventRecorder(ctx).Eventf(b.object, corev1.EventTypeNormal, "AgentAdded",
			"Injected the sidecar into Knative Service %s/%s", s.service.Namespace, s.service.Name)
	}
	return errors.Join(errs...)
}

// isRefusal reports whether admission has denied a write. A ValidatingAdmissionPolicy chooses among the last four
// reasons, and a webhook's denial is a bad request unless it sets another code. Sidenote's webhook sets 409.
func isRefusal(err error) bool {
	return apierrors.IsBadRequest(err) || apierrors.IsInvalid(err) || apierrors.IsForbidden(err) ||
		apierrors.IsUnauthorized(err) || apierrors.IsRequestEntityTooLargeError(err)
}

// injectAgent asks the webhook to inject the agent into one Knative Service, by submitting the injection record. If the
// controller submitted the containers, it would become their field manager, and the owner's next server-side apply
// would conflict. It fetches the object from the API server first, because the cached copy is trimmed.
func (r *Reconciler) injectAgent(ctx context.Context, s *subject) error {
	client := r.ServingClient.ServingV1().Services(s.service.Namespace)

	service, err := client.Get(ctx, s.service.Name, metav1.GetOptions{})
	if err != nil {
		return err
	}
	if service.Generation != s.service.Generation {
		return errStaleCache
	}

	userTemplate := sidecar.ExtractUserTemplate(withServingContext(ctx, service), nil, &service.Spec.Template)
	service.Spec.Template = *sidecar.Inject(userTemplate, s.desiredAgent)
	sidecar.RecordRolloutAttempt(service, s.match.BindingUID)

	// Use a patch. An update would drop the fields that the Go types do not know, and the API server would count that
	// as a write to those fields by the controller.
	record := service.Spec.Template.Annotations[bindings.RecordAnnotationKey]
	attempts := service.Annotations[bindings.AttemptsAnnotationKey]
	type object = map[string]any
	patch, _ := json.Marshal(object{ // Strings always marshal.
		"metadata": object{
			"resourceVersion": service.ResourceVersion,
			"annotations":     object{bindings.AttemptsAnnotationKey: attempts},
		},
		"spec": object{"template": object{"metadata": object{"annotations": object{bindings.RecordAnnotationKey: record}}}},
	})
	_, err = client.Patch(ctx, service.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}

// deleteFirstRevisions deletes the first Revision of new Knative Services that already have a second one with the
// agent. The first Revision has never served, but it might hold the GPU that the second one is waiting for: with a
// min-scale, Knative Serving keeps the first Revision's pods until they have loaded the model, and for another minute
// after that.
func (r *Reconciler) deleteFirstRevisions(ctx context.Context, services []*servingv1.Service) error {
	var errs []error
	for _, service := range services {
		// Keep the first Revision if its replacement does not exist yet or has failed.
		latestRevision := sidecar.LatestRevision(service)
		hasFailed := service.Status.GetCondition(servingv1.ServiceConditionConfigurationsReady).IsFalse()
		if latestRevision == "" || hasFailed {
			continue
		}

		listOptions := metav1.ListOptions{
			LabelSelector: labels.Set{
				serving.ServiceLabelKey:                 service.Name,
				serving.ConfigurationGenerationLabelKey: "1",
			}.String(),
			// If the Knative Service was copied together with its annotations, its first Revision already has the
			// agent, and must not be deleted.
			FieldSelector: fields.OneTermNotEqualSelector(metav1.ObjectNameField, latestRevision).String(),
		}
		client := r.ServingClient.ServingV1().Revisions(service.Namespace)
		if err := client.DeleteCollection(ctx, metav1.DeleteOptions{}, listOptions); err != nil {
			errs = append(errs, fmt.Errorf("delete the first Revision of Knative Service %q: %w", service.Name, err))
		}
	}
	return errors.Join(errs...)
}
