/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package check

import (
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

const sidenoteGroup = "serving.kubeflow.org"

// InferenceService is Sidenote's own InferenceService.
type InferenceService struct {
	metav1.ObjectMeta `json:"metadata"`
	// Spec maps the name of each component, such as predictor, to its settings.
	Spec map[string]struct {
		Logger *loggerspec.Spec `json:"logger"`
	} `json:"spec"`
	Status struct {
		ObjectStatus
		Logger     *LoggerStatus `json:"logger"`
		Components map[string]struct {
			Logger *LoggerStatus `json:"logger"`
		} `json:"components"`
	} `json:"status"`
}

// LoggerStatus is what the controller reports about the logger of a component.
type LoggerStatus struct {
	Sink         *Address  `json:"sink"`
	Attributes   []string  `json:"attributes"`
	Restrictions []string  `json:"restrictions"`
	Problems     []Problem `json:"problems"`
}

// findInferenceServices adds a model for each predictor, and for each other component that has a logger.
func findInferenceServices(s *Snapshot, models []*Model) []*Model {
	for i := range s.InferenceServices.Items {
		isvc := &s.InferenceServices.Items[i]
		for component, spec := range isvc.Spec {
			if component == "predictor" || spec.Logger != nil {
				models = append(models, newComponentModel(s, isvc, component))
			}
		}
	}
	return models
}

func newComponentModel(s *Snapshot, isvc *InferenceService, component string) *Model {
	model := &Model{
		Name:     isvc.Name,
		Resource: "inferenceservice." + sidenoteGroup,
		Workload: isvc.Name + "-" + component + "-default",
		Metadata: metadata.Object{Annotations: isvc.Annotations, Labels: isvc.Labels},
		Logger:   "the InferenceService",
	}
	service := findFunc(s.KnativeServices.Items, func(k *KnativeService) bool {
		return k.Name == model.Workload && selection.IsOwnedBySidenote(k)
	})
	m := newManagedModel(s, model, service)

	logger := isvc.Spec[component].Logger
	if logger == nil {
		model.rules = []rule{always(StepLogger, notLoggedf("the InferenceService has no logger").
			withRemedy("Add spec.predictor.logger to it."))}
		return model
	}

	status := isvc.Status.Logger
	if component != "predictor" {
		model.Component = component
		status = isvc.Status.Components[component].Logger
	}
	if status == nil {
		status = new(LoggerStatus)
	}
	model.controller = inferenceServiceController
	m.problems = status.Problems
	m.isReported = true
	m.reportedRestrictions = status.Restrictions
	if !s.hasOptedOut() {
		_, bindings := s.selecting(isvc)
		m.restrictions = selection.RestrictOwnLogger(bindings)
	}
	m.readyCondition = findFunc(isvc.Status.Conditions, func(c *Condition) bool {
		return strings.EqualFold(c.Type, component+"Ready")
	})
	m.setSettings(s, logger, status.Sink)
	servesTemplate := len(m.routes) > 0 && m.routes[0].revision != nil &&
		templateID(m.routes[0].revision) == templateID(&service.Spec.Template)
	if servesTemplate {
		// Keep only the attributes in the controller's status, which reflects the cluster's deny lists.
		maps.DeleteFunc(m.Settings.Metadata, func(name, _ string) bool {
			return !slices.Contains(status.Attributes, name)
		})
	}

	checkLogger := func(s *Snapshot, _ *Model) []Result {
		if results := m.checkObserved(s, &isvc.ObjectMeta, &isvc.Status.ObjectStatus); results != nil {
			return results
		}
		return []Result{okf("spec.%s.logger of the InferenceService%s", component, m.describeAddedRestrictions())}
	}
	model.rules = []rule{
		{step: StepLogger, run: checkLogger},
		{step: StepAgent, run: m.checkAgent},
		{step: StepSettings, run: m.checkSettings},
	}
	return model
}
