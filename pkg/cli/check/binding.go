/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/bindings"
	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
)

// bindingName returns the kind and the name, as in the annotation that a binding leaves on a template.
func bindingName(binding metav1.Object) string {
	return selection.Rank{Namespace: binding.GetNamespace(), Name: binding.GetName()}.String()
}

// ReadableBindings returns the readable bindings that select the namespace, with the LoggerBindings first. An unreadable
// namespace is treated as opted in, and as selected by no ClusterLoggerBinding.
func (s *Snapshot) ReadableBindings() selection.Namespace {
	var all []selection.Binding
	for i := range s.Bindings.Items {
		all = append(all, selection.FromLoggerBinding(&s.Bindings.Items[i]))
	}
	namespace := &metav1.ObjectMeta{Name: s.Namespace, Labels: map[string]string{bindings.IncludeLabelKey: "true"}}
	if object := s.NamespaceObject.Value; object != nil {
		namespace = &object.ObjectMeta
		for i := range s.ClusterBindings.Items {
			all = append(all, selection.FromClusterBinding(&s.ClusterBindings.Items[i]))
		}
	}
	return selection.NewNamespace(namespace, all, s.config.Logger.DefaultSink.Ref)
}

// findKnativeServices adds a model for each Knative Service that a binding could select, even if KServe owns it.
func findKnativeServices(s *Snapshot, models []*Model) []*Model {
	for i := range s.KnativeServices.Items {
		service := &s.KnativeServices.Items[i]
		if selection.IsOwnedBySidenote(service) {
			continue
		}
		m := boundModel{managedModel: newManagedModel(s, describeService(service), service)}
		m.setDecision(s.bindings.Decide(service))
		m.binding = m.decision.Winner
		selected := m.decision.Selected
		if s.hasOptedOut() {
			// The namespace has not opted in, so no binding applies. Prefer to report a LoggerBinding over a
			// ClusterLoggerBinding, because it shows that someone expects events from this particular namespace.
			selected = slices.DeleteFunc(slices.Clone(s.bindings.Bindings()), func(b selection.Binding) bool {
				return !b.Selects(service)
			})
			m.binding = findFunc(selected, func(b *selection.Binding) bool { return !b.Amends() })
		}
		if err := s.findMalformedBinding(selected); err != nil {
			m.skipMalformed(s, err)
		} else {
			m.resolve(s)
		}
		models = append(models, m.Model)
	}
	return models
}

// describeService returns the Model for a Knative Service. If the Service belongs to a KServe InferenceService, the
// model takes the name of the InferenceService, as its events do.
func describeService(service *KnativeService) *Model {
	model := &Model{Resource: "ksvc", Workload: service.Name}
	model.Name, model.Component, _ = selection.DescribeModel(service, &service.Spec.Template)
	if service.Labels[kserveLabelKey] != "" {
		model.Resource = kserveResource
	}
	return model
}

// hasOptedOut reports whether the namespace is known to lack the opt-in label.
func (s *Snapshot) hasOptedOut() bool {
	return s.NamespaceObject.Value != nil && !selection.IsOptedIn(s.NamespaceObject.Value)
}

// boundModel is a Knative Service together with the LoggerBinding or ClusterLoggerBinding that applies to it.
type boundModel struct {
	*managedModel
	// binding is the matching binding with the highest precedence, or nil if no readable binding logs the service.
	// If the namespace has not opted in, it is the first match instead, with LoggerBindings first.
	binding *selection.Binding
}

func (m *boundModel) resolve(s *Snapshot) {
	var checkLogger rule
	switch err := m.hiddenBinding(s); {
	case err != nil:
		m.Logger = m.service.Spec.Template.Annotations[bindings.BindingAnnotationKey]
		m.setSettings(s, selection.Model{})
		checkLogger = always(StepLogger, m.explainHiddenBinding(s, err))
	case m.binding == nil:
		m.rules = []rule{always(StepLogger, m.explainUnbound(s))}
		return
	default:
		m.Logger = m.binding.String()
		m.readBindingStatus(s)
		m.addAmendmentProblems(s)
		decision := m.decision
		decision.Winner = m.binding // Also in a namespace that has yet to opt in.
		m.setSettings(s, s.bindings.ServiceModel(m.service, &m.service.Spec.Template, decision))
		checkLogger = rule{step: StepLogger, run: m.checkBinding}
	}

	m.controller = bindingController
	m.rules = []rule{
		{step: StepOptIn, run: m.checkOptIn},
		checkLogger,
		{step: StepAgent, run: m.checkAgent},
		{step: StepSettings, run: m.checkSettings},
	}
}

// hiddenBinding returns the error from reading the bindings or the namespace, if that failure may have kept the
// check from finding the model's binding. Otherwise it returns nil.
func (m *boundModel) hiddenBinding(s *Snapshot) error {
	injector := m.service.Spec.Template.Annotations[bindings.BindingAnnotationKey]
	hasClusterBinding := strings.HasPrefix(injector, "ClusterLoggerBinding ")
	if m.binding != nil && m.binding.Namespace != "" {
		// Use the LoggerBinding's status to see whether a ClusterLoggerBinding overrides it. The binding annotation on the
		// Knative Service's template may be outdated.
		hasClusterBinding = m.subjectProblem(s, m.binding.Status, bindingsv1beta1.ReasonClusterBindingApplies,
			bindingsv1beta1.ReasonBanOverruled, bindingsv1beta1.ReasonOnlyBans, bindingsv1beta1.ReasonSameSink) != nil
	}

	switch {
	case hasClusterBinding && s.ClusterBindings.Err != nil:
		return s.ClusterBindings.Err
	case hasClusterBinding && s.NamespaceObject.Err != nil:
		return s.NamespaceObject.Err
	case m.binding == nil:
		return s.Bindings.Err
	default:
		return nil
	}
}

// explainHiddenBinding reports err, the result of hiddenBinding, unless a LoggerBinding's status says that its ban is
// overruled. The roles of a team cannot read ClusterLoggerBindings.
func (m *boundModel) explainHiddenBinding(s *Snapshot, err error) Result {
	for i := range s.Bindings.Items {
		binding := &s.Bindings.Items[i]
		if problem := m.subjectProblem(s, &binding.Status, bindingsv1beta1.ReasonBanOverruled); problem != nil {
			result := problemResult(Warning, problem)
			result.Message = bindingName(binding) + ": " + result.Message
			return result
		}
	}
	return unread(err)
}

func (m *boundModel) explainUnbound(s *Snapshot) Result {
	switch {
	case selection.IsExcluded(m.service):
		return notLoggedf("opted out with the label %s", selection.ExcludeLabelKey).
			withRemedy("Remove the label from the model.")
	case len(m.decision.Selected) > 0:
		return notLoggedf("no binding logs it, and %s only amends", m.decision.Selected[0]).
			withRemedy("Create a LoggerBinding that selects it, without effect: Amend.")
	case m.Resource == kserveResource && len(s.Bindings.Items) == 0:
		return notLoggedf("it has no logger, and the namespace has no LoggerBinding").
			withRemedy("Add spec.%s.logger to the InferenceService, or create a LoggerBinding.",
				cmp.Or(m.Component, "predictor"))
	case s.Bindings.IsAbsent:
		return notLoggedf("the control plane is not installed").
			withRemedy("Install the control plane, and create a LoggerBinding.")
	case len(s.Bindings.Items) > 0:
		return notLoggedf("no LoggerBinding selects it").
			withRemedy("Compare its labels with spec.subject of the LoggerBindings:\n"+
				"kubectl -n %s get ksvc %s --show-labels", s.Namespace, workloadName)
	default:
		return notLoggedf("the namespace has no LoggerBinding").withRemedy("Create a LoggerBinding that selects it.")
	}
}

// subject returns the entry for the model in the status of a binding, or nil. The list has at most 100 entries.
func (m *managedModel) subject(s *Snapshot, status *bindingsv1beta1.LoggerBindingStatus) *bindingsv1beta1.SubjectStatus {
	return findFunc(status.Subjects, func(subject *bindingsv1beta1.SubjectStatus) bool {
		return subject.Name == m.Workload && (subject.Namespace == "" || subject.Namespace == s.Namespace)
	})
}

// subjectProblem returns the model's problem in the status of a binding if it has one of the reasons, or nil.
func (m *boundModel) subjectProblem(
	s *Snapshot, status *bindingsv1beta1.LoggerBindingStatus, reasons ...string,
) *v1beta1.ProblemStatus {
	subject := m.subject(s, status)
	if subject == nil {
		return nil
	}
	return findFunc(subject.Problems, func(p *v1beta1.ProblemStatus) bool { return slices.Contains(reasons, p.Reason) })
}

func (m *boundModel) readBindingStatus(s *Snapshot) {
	status := m.binding.Status
	subject := m.subject(s, status)
	if subject == nil {
		m.problems = status.Problems
		m.truncated = status.OmittedProblemTypes
		m.isReported = len(status.Subjects) > 0 && !slices.Contains(m.truncated, bindingsv1beta1.SubjectsBound)
		return
	}

	m.problems = slices.Concat(status.Problems, subject.Problems)
	m.reportedRestrictions = subject.Restrictions
	m.isReported = true
	if subject.State != bindingsv1beta1.SubjectBound {
		m.agentDelay = subject.Message
	} else {
		m.agentPlace = subject.Message
	}
}

func (m *boundModel) checkOptIn(s *Snapshot, _ *Model) []Result {
	if s.NamespaceObject.Err != nil {
		return []Result{unread(s.NamespaceObject.Err)}
	}
	if !s.hasOptedOut() {
		return []Result{okf("the namespace has the label %s=true", bindings.IncludeLabelKey)}
	}

	result := failuref("the namespace does not have the label %s=true", bindings.IncludeLabelKey)
	if m.binding == nil || m.binding.Namespace == "" {
		// Do not fail: a ClusterLoggerBinding without selectors also matches namespaces that are not meant to be logged.
		result = notLoggedf("%s", result.Message)
	}
	return []Result{result.withRemedy("kubectl label namespace %s %s=true --overwrite",
		s.Namespace, bindings.IncludeLabelKey)}
}

func (m *boundModel) checkBinding(s *Snapshot, _ *Model) []Result {
	if results := m.checkObserved(s, m.binding.ObjectMeta, &m.binding.Status.Status); results != nil {
		return results
	}
	if problem := findProblem(m.binding.Status.Problems, bindingsv1beta1.SubjectsBound); problem != nil {
		return []Result{problemResult(Failure, problem)}
	}
	ignored := append(m.decision.Overruled.NotMetBy(s.configRestrictions()).Strings(), m.decision.IgnoredAttributes()...)
	if len(ignored) > 0 {
		return []Result{warningf("%s, which ignores %s", m.Logger, strings.Join(ignored, ", and ")).
			withRemedy("Ask the owner of %s to exclude the model.", m.Logger)}
	}
	return []Result{okf("%s%s", m.Logger, m.describeAdditions())}
}

// checkIdleBindings reports the LoggerBindings that select nothing.
func checkIdleBindings(s *Snapshot) []Result {
	if s.KnativeServices.Err != nil {
		return nil
	}
	var results []Result
	for i := range s.Bindings.Items {
		binding := &s.Bindings.Items[i]
		switch err := s.Bindings.findMalformed(binding); {
		case s.selectsAnything(selection.FromLoggerBinding(binding)):
		case err != nil:
			results = append(results, err.result().about(binding.Name))
		default:
			results = append(results, infof("%s selects no Knative Service", bindingName(binding)).about(binding.Name))
		}
	}
	return results
}

// selectsAnything reports whether a LoggerBinding selects a model, regardless of precedence.
func (s *Snapshot) selectsAnything(binding selection.Binding) bool {
	for i := range s.InferenceServices.Items {
		isvc := &s.InferenceServices.Items[i]
		for _, component := range isvc.Spec.Components() {
			if binding.Amends() && binding.SelectsComponent(isvc, component) {
				return true
			}
		}
	}
	selected := findFunc(s.KnativeServices.Items, func(service *KnativeService) bool {
		return !selection.IsOwnedBySidenote(service) && binding.Selects(service)
	})
	return selected != nil
}
