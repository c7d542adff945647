/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package loggerbinding

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/inject/knativeservice"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
	"github.com/sidenote-dev/sidenote/pkg/reconciler/internal/conditions"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// reconcileAmendment updates the status of a binding that amends. services are the Knative Services of the namespaces
// that it selects. checkSelection explains why the binding cannot apply, given how many of them it selects.
func (r *Reconciler) reconcileAmendment(
	ctx context.Context, b bindingView, services []*servingv1.Service, checkSelection func(count int) error,
) error {
	oldStatus := b.Status.DeepCopy()
	var statuses []bindingsv1beta1.SubjectStatus
	selectedCount := 0
	subjectProblems := make(v1beta1.Problems)
	unusedPseudonyms, hasLogger := slices.Clone(b.Logger().Redact.Rules().Pseudonyms), false

	err := r.visitServices(ctx, services, func(service *servingv1.Service, resolver binding.NamespaceResolver) error {
		match, isSelected, err := r.matchAmended(ctx, b, service, resolver)
		if !isSelected || err != nil {
			return err
		}
		selectedCount++
		if match == nil {
			return nil
		}
		olderRevisions, err := r.RevisionCache.ListOlder(ctx, service)
		if err != nil {
			return err
		}
		s := &subject{service: service, match: match, olderRevisions: olderRevisions, problems: make(v1beta1.Problems)}
		if status, isLogged := s.evaluateAmendment(ctx, b); isLogged {
			statuses = append(statuses, status)
			subjectProblems.Merge(status.FullName()+": ", s.problems)
		}
		if settings := s.desiredAgent.ValidSettings(); settings != nil {
			unusedPseudonyms, hasLogger = slices.DeleteFunc(unusedPseudonyms, settings.CanPseudonymize), true
		}
		return nil
	})
	if err != nil {
		return err
	}

	problems := validateAmendment(ctx, b)
	if hasLogger {
		for _, name := range unusedPseudonyms {
			problems.Add(v1beta1.LoggerValid, string(loggerspec.Ignored), loggerspec.UnusedPseudonym(name))
		}
	}
	selectionErr := checkSelection(selectedCount)
	if selectionErr != nil {
		problems.Add(bindingsv1beta1.SubjectsBound, "NothingSelected", selectionErr)
	}
	b.Status.Problems = problems.Statuses()
	problems.Merge("", subjectProblems)

	// The binding may have logged before.
	b.Status.SetSink(nil)
	b.Status.DeadLetterSink, b.Status.NeedsTokens = nil, false
	r.unlogged.Delete(b.UID)
	r.failures.Delete(b.UID)

	r.overruled.Store(b.UID, countOverruled(statuses))
	b.Status.MarkLogger(problems)
	b.Status.MarkAmended(statuses, selectedCount-len(statuses), selectionErr)
	conditions.RecordTransitions(ctx, b.object, &oldStatus.Status, &b.Status.Status, bindingsv1beta1.SubjectsBound)
	b.Status.ObservedGeneration = b.Generation
	return nil
}

// validateAmendment returns what is wrong with a binding that amends. A stored binding may be one that the webhook
// would reject.
func validateAmendment(ctx context.Context, b bindingView) v1beta1.Problems {
	problems := make(v1beta1.Problems)
	if err := b.Spec.ValidateEffect(b.IsClusterScoped()); err != nil {
		problems.Add(v1beta1.LoggerValid, string(loggerspec.Ignored), err)
	}
	_, loggerProblems := sidecar.LoggedService{Logger: b.Logger()}.Settings(config.FromContext(ctx))
	for _, problem := range loggerProblems {
		if problem.Reason == loggerspec.Invalid {
			problems.Add(v1beta1.LoggerValid, string(problem.Reason), problem)
		}
	}
	return problems
}

// matchAmended reports whether an amendment selects a Knative Service, and returns the Service's logger, or nil if it
// has none. For the Service of one of Sidenote's InferenceServices, the match names no binding.
func (r *Reconciler) matchAmended(
	ctx context.Context, b bindingView, service *servingv1.Service, resolver binding.NamespaceResolver,
) (_ *binding.Match, isSelected bool, _ error) {
	if !selection.IsOwnedBySidenote(service) {
		if !resolver.IsOptedIn() || !b.Selects(service) {
			return nil, false, nil
		}
		return resolver.Resolve(service), true, nil
	}

	name := metav1.GetControllerOfNoCopy(service).Name
	isvc, err := r.GetInferenceService(ctx, service.Namespace, name)
	if err != nil {
		return nil, false, fmt.Errorf("get InferenceService %s/%s: %w", service.Namespace, name, err)
	}
	if isvc == nil {
		return nil, false, nil
	}
	component, found := knativeservice.FindComponent(isvc, service.Name)
	if !found {
		return nil, false, nil
	}
	loggedService, decision := resolver.ResolveComponent(component)
	if isSelected = decision.Includes(b.Binding); !isSelected || loggedService.Logger == nil {
		return nil, isSelected, nil
	}
	return &binding.Match{LoggedService: loggedService, Decision: decision}, true, nil
}

// evaluateAmendment returns the status of a subject that has a logger. isLogged is false if no sidecar runs that logger.
func (s *subject) evaluateAmendment(
	ctx context.Context, b bindingView,
) (status bindingsv1beta1.SubjectStatus, isLogged bool) {
	s.desiredAgent = s.match.LoggedService.DesiredAgent(ctx, config.FromContext(ctx))
	var frozen, keyless *v1beta1.Problem
	needsKey := len(b.Logger().Redact.Rules().Pseudonyms) > 0 && !s.match.Decision.Yields(b.Binding)
	visit := func(name string, agent *sidecar.ContainerOptions) {
		if !s.desiredAgent.CanRun(agent) {
			return
		}
		isLogged = true
		if frozen == nil {
			frozen = sidecar.FindRootMismatch(name, agent, s.desiredAgent)
		}
		if mismatch := sidecar.FindPseudonymMismatch(name, agent, s.desiredAgent); mismatch != nil && needsKey {
			keyless = cmp.Or(keyless, mismatch)
			s.problems.Add(v1beta1.AgentCurrent, mismatch.Reason, mismatch.Err)
		} else if needsKey && s.desiredAgent.Settings.IgnoresPseudonymizedField(agent.SettingsVersion) {
			s.desiredAgent.ReportIgnoredFields(name, agent, "create a new Revision", s.problems)
		}
	}
	visit(sidecar.DescribeTemplate(s.service), templateAgent(s.service))
	for _, revision := range s.olderRevisions {
		visit("Revision "+revision.RevisionName, revision.Agent)
	}

	result := evaluation{state: bindingsv1beta1.SubjectBound}
	switch overruled := explainOverruled(ctx, b, s.match); {
	case overruled != nil:
		result = notBound(bindingsv1beta1.ReasonBanOverruled, overruled)
	case s.match.Decision.Yields(b.Binding) && b.AddsAttributes():
		result = notBound(bindingsv1beta1.ReasonClusterBindingApplies,
			fixable.Errorf("the ClusterLoggerBinding %q logs it, without the attributes of this binding", s.match.Binding.Name).
				WithRemedy("ask its owner to add them, or to exclude the service"))
	case frozen != nil:
		result = notBound(frozen.Reason, frozen.Err)
	case keyless != nil:
		result = notBound(keyless.Reason, keyless.Err)
	case s.desiredAgent.ValidSettings() == nil && !s.match.IsRestricted(config.FromContext(ctx)):
		// Under a restriction, the sidecars stop logging instead.
		result = notBound("LoggerInvalid", fixable.Errorf("its logger is invalid, so its sidecars keep their last settings").
			WithRemedy("correct that logger"))
	}
	if result.state == bindingsv1beta1.SubjectNotBound {
		s.problems.Add(bindingsv1beta1.SubjectsBound, result.problem.Reason, result.problem.Err)
	}
	s.match.ReportPatternLimit(b.String(), config.FromContext(ctx), s.problems)
	s.problems.AddAmendmentProblems(b.String(), s.desiredAgent.Problems)

	status = s.newStatus(b, result)
	status.Problems = s.problems.Statuses()
	return status, isLogged
}
