/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"slices"

	"knative.dev/pkg/apis"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
)

// The conditions of an InferenceService. Ready derives from those of the components alone. Each logger has
// further ones.
const (
	// PredictorReady: the model's Knative Service is ready.
	PredictorReady apis.ConditionType = "PredictorReady"
	// TransformerReady: the transformer's Knative Service is ready. It exists only
	// if there is a transformer.
	TransformerReady apis.ConditionType = "TransformerReady"
	// ExplainerReady: the explainer's Knative Service is ready. It exists only if
	// there is an explainer.
	ExplainerReady apis.ConditionType = "ExplainerReady"
	// LoggerReady: there is an agent, and it knows an address of the sink, so that events
	// are sent.
	LoggerReady apis.ConditionType = "LoggerReady"
)

// conditionSet has what every InferenceService has.
var conditionSet = conditionSetOf([]ComponentType{PredictorComponent})

func conditionSetOf(components []ComponentType) apis.ConditionSet {
	conditions := make([]apis.ConditionType, 0, len(components))
	for _, component := range components {
		conditions = append(conditions, component.ReadyCondition())
	}
	return apis.NewLivingConditionSet(conditions...)
}

// manageComponent manages the conditions of the components that the status knows
// of, and of the one that is about to be said.
func (s *InferenceServiceStatus) manageComponent(component ComponentType) apis.ConditionManager {
	components := slices.DeleteFunc(ComponentTypes(), func(other ComponentType) bool {
		return other != component && other != PredictorComponent && !s.hasComponent(other)
	})
	return conditionSetOf(components).Manage(s)
}

func (s *InferenceServiceStatus) hasComponent(component ComponentType) bool {
	return s.GetCondition(component.ReadyCondition()) != nil
}

// RemoveComponent removes what the status says of a component, because there is none.
// The predictor is always there.
func (s *InferenceServiceStatus) RemoveComponent(component ComponentType) {
	delete(s.Components, component)
	// The only error is that the condition may not be cleared, which holds for the
	// predictor's alone.
	_ = conditionSet.Manage(s).ClearCondition(component.ReadyCondition())
}

// loggerConditions are there only where there is a logger.
var loggerConditions = append(LoggerConditions(), LoggerReady)

// IsReady reports whether the latest specification is served.
func (is *InferenceService) IsReady() bool {
	return is.Status.ObservedGeneration == is.Generation &&
		is.GetConditionSet().Manage(&is.Status).IsHappy()
}

// ClearLogger removes what the status says of a logger, because there is none.
func (s *InferenceServiceStatus) ClearLogger() {
	s.Logger = nil
	for _, condition := range loggerConditions {
		// The only error is that a condition may not be cleared, which holds for
		// none of these.
		_ = conditionSet.Manage(s).ClearCondition(condition)
	}
}

// MarkServiceNotOwned says that a component's Knative Service belongs to
// something else.
func (s *InferenceServiceStatus) MarkServiceNotOwned(component ComponentType, name string) {
	s.manageComponent(component).MarkFalse(component.ReadyCondition(), "NotOwned",
		"there is a Knative Service %q that this InferenceService doesn't own: delete it, or rename the InferenceService", name)
}

// MarkServiceRejected says that a component's Knative Service couldn't be
// written.
func (s *InferenceServiceStatus) MarkServiceRejected(component ComponentType, err error) {
	s.manageComponent(component).MarkFalse(component.ReadyCondition(), "ServiceNotWritten", "%s", err.Error())
}

// PropagateService takes over what a component's Knative Service says of
// itself. The transformer is in front of the predictor, so its address is that of
// both.
func (s *InferenceServiceStatus) PropagateService(component ComponentType, service *servingv1.Service) {
	last := s.Components[component]
	s.setComponent(component, ComponentStatus{
		ServiceName:               service.Name,
		ServiceGeneration:         service.Generation,
		URL:                       service.Status.URL,
		LatestCreatedRevision:     service.Status.LatestCreatedRevisionName,
		LatestReadyRevision:       service.Status.LatestReadyRevisionName,
		LatestRolledoutRevision:   last.LatestRolledoutRevision,
		PreviousRolledoutRevision: last.PreviousRolledoutRevision,
		Traffic:                   service.Status.DeepCopy().Traffic,
		Logger:                    last.Logger,
	})
	if component == TransformerComponent || (component == PredictorComponent && !s.hasComponent(TransformerComponent)) {
		s.URL = service.Status.URL
		s.Address = service.Status.Address
	}

	ready := service.Status.GetCondition(apis.ConditionReady)
	// Where the Configuration failed too, it knows the cause, such as an image
	// that can't be pulled; the Route only knows that there is no Revision.
	if cause := service.Status.GetCondition(servingv1.ServiceConditionConfigurationsReady); ready.IsFalse() && cause.IsFalse() {
		ready = cause
	}
	manager, condition := s.manageComponent(component), component.ReadyCondition()
	switch {
	case service.Generation != service.Status.ObservedGeneration:
		manager.MarkUnknown(condition, "OutOfDate", "Knative Serving has not yet processed the latest change")
	case ready == nil:
		manager.MarkUnknown(condition, "Deploying", "Knative Serving has not yet reported a status")
	case ready.IsTrue():
		manager.MarkTrue(condition)
	case ready.IsFalse():
		manager.MarkFalse(condition, ready.Reason, "%s", ready.Message)
	default:
		manager.MarkUnknown(condition, ready.Reason, "%s", ready.Message)
	}
}

// SetRollout says which Revisions of a component had all of its traffic.
func (s *InferenceServiceStatus) SetRollout(component ComponentType, latest, previous string) {
	status, found := s.Components[component]
	if !found && latest == "" && previous == "" {
		return
	}
	status.LatestRolledoutRevision, status.PreviousRolledoutRevision = latest, previous
	s.setComponent(component, status)
}

// GetLogger returns what the status says of a component's logger, or nil.
func (s *InferenceServiceStatus) GetLogger(component ComponentType) *LoggerStatus {
	if component == PredictorComponent {
		return s.Logger
	}
	return s.Components[component].Logger
}

// SetLogger says which settings a component's logger has, or nil for none.
func (s *InferenceServiceStatus) SetLogger(component ComponentType, logger *LoggerStatus) {
	if component == PredictorComponent {
		s.Logger = logger
		return
	}
	status, found := s.Components[component]
	if !found && logger == nil {
		return
	}
	status.Logger = logger
	s.setComponent(component, status)
}

func (s *InferenceServiceStatus) setComponent(component ComponentType, status ComponentStatus) {
	if s.Components == nil {
		s.Components = make(map[ComponentType]ComponentStatus, 1)
	}
	s.Components[component] = status
}

// MarkLoggers says what is wrong with the loggers of all components.
func (s *InferenceServiceStatus) MarkLoggers(problems Problems) {
	problems.Mark(conditionSet.Manage(s), loggerConditions...)
}
