/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"cmp"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
)

const sidenoteResource = "inferenceservice." + serving.GroupName

// findInferenceServices adds a model for each predictor, and for each other component that has a logger.
func findInferenceServices(s *Snapshot, models []*Model) []*Model {
	for i := range s.InferenceServices.Items {
		isvc := &s.InferenceServices.Items[i]
		for _, component := range isvc.Spec.Components() {
			if component == v1beta1.PredictorComponent || isvc.Spec.Component(component).Logger != nil {
				models = append(models, newComponentModel(s, isvc, component))
			}
		}
	}
	return models
}

func newComponentModel(s *Snapshot, isvc *v1beta1.InferenceService, component v1beta1.ComponentType) *Model {
	model := &Model{
		Name:     isvc.Name,
		Resource: sidenoteResource,
		Workload: isvc.ServiceName(component),
		Logger:   "the InferenceService",
	}
	if component != v1beta1.PredictorComponent {
		model.Component = string(component)
	}
	service := findFunc(s.KnativeServices.Items, func(k *KnativeService) bool {
		return k.Name == model.Workload && selection.IsOwnedBySidenote(k)
	})
	m := newManagedModel(s, model, service)

	var decision selection.Decision
	logger := isvc.Spec.Component(component).Logger
	if logger != nil {
		decision = s.bindings.DecideComponent(isvc, component)
	}
	if err := cmp.Or(s.InferenceServices.findMalformed(isvc), s.findMalformedBinding(decision.Selected)); err != nil {
		m.skipMalformed(s, err)
		return model
	}
	if logger == nil {
		model.rules = []rule{always(StepLogger, notLoggedf("the InferenceService has no logger").
			withRemedy("Add spec.predictor.logger to it."))}
		return model
	}

	status := isvc.Status.Logger
	if component != v1beta1.PredictorComponent {
		status = isvc.Status.Components[component].Logger
	}
	if status == nil {
		status = new(v1beta1.LoggerStatus)
	}
	model.controller = inferenceServiceController
	m.problems = status.Problems
	m.isReported = true
	m.agentPlace = status.AgentPlace
	m.reportedRestrictions = status.Restrictions
	m.setDecision(decision)
	m.addAmendmentProblems(s)
	m.readyCondition = isvc.Status.GetCondition(component.ReadyCondition())
	logged := s.bindings.ComponentModel(isvc, component, decision)
	logged.Sink = status.Sink
	m.setSettings(s, logged)
	servesTemplate := len(m.routes) > 0 && m.routes[0].revision != nil && m.routes[0].templateID == m.templateID()
	if servesTemplate {
		// Keep only the attributes in the controller's status, which reflects the cluster's deny lists.
		maps.DeleteFunc(m.Settings.Metadata, func(name, _ string) bool {
			return !slices.Contains(status.Attributes, name)
		})
	}

	checkLogger := func(s *Snapshot, _ *Model) []Result {
		if results := m.checkObserved(s, &isvc.ObjectMeta, &isvc.Status.Status); results != nil {
			return results
		}
		return []Result{okf("spec.%s.logger of the InferenceService%s", component, m.describeAdditions())}
	}
	model.rules = []rule{
		{step: StepLogger, run: checkLogger},
		{step: StepAgent, run: m.checkAgent},
		{step: StepSettings, run: m.checkSettings},
	}
	return model
}
