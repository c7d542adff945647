/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"knative.dev/pkg/apis"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"
)

// The conditions of an InferenceService, in addition to LoggerConditions. Only the component conditions determine
// Ready.
const (
	// PredictorReady: the predictor's Knative Service is ready.
	PredictorReady apis.ConditionType = "PredictorReady"
	// TransformerReady: the transformer's Knative Service is ready. Present only if there is a transformer.
	TransformerReady apis.ConditionType = "TransformerReady"
	// ExplainerReady: the explainer's Knative Service is ready. Present only if there is an explainer.
	ExplainerReady apis.ConditionType = "ExplainerReady"
	// LoggerReady: the sidecar is injected, can apply the logger's settings, and has an address for the sink.
	LoggerReady apis.ConditionType = "LoggerReady"
)

// baseConditionSet is the condition set of an InferenceService that has only a predictor.
var baseConditionSet = newConditionSet([]ComponentType{PredictorComponent})

// allLoggerConditions are present only if a component has a logger.
var allLoggerConditions = append(LoggerConditions(), LoggerReady)

// newConditionSet returns a condition set in which Ready depends on components.
func newConditionSet(components []ComponentType) apis.ConditionSet {
	conditions := make([]apis.ConditionType, 0, len(components))
	for _, component := range components {
		conditions = append(conditions, component.ReadyCondition())
	}
	return apis.NewLivingConditionSet(conditions...)
}

// IsReady reports whether the controller has observed the latest spec and all components are ready.
func (is *InferenceService) IsReady() bool {
	return is.Status.ObservedGeneration == is.Generation &&
		is.GetConditionSet().Manage(&is.Status).IsHappy()
}

// conditionManager returns the manager for updating the condition of component. Its Ready condition depends on that
// component, the predictor, and any other component that already has a condition.
func (s *InferenceServiceStatus) conditionManager(component ComponentType) apis.ConditionManager {
	var components []ComponentType
	for _, candidate := range ComponentTypes() {
		if candidate == component || candidate == PredictorComponent || s.hasComponent(candidate) {
			components = append(components, candidate)
		}
	}
	return newConditionSet(components).Manage(s)
}

func (s *InferenceServiceStatus) hasComponent(component ComponentType) bool {
	return s.GetCondition(component.ReadyCondition()) != nil
}

// RemoveComponent removes the status and condition of a transformer or explainer that is no longer in the spec.
func (s *InferenceServiceStatus) RemoveComponent(component ComponentType) {
	delete(s.Components, component)
	delete(s.Annotations, string(component))
	// ClearCondition fails only for conditions that Ready depends on, which in this set is just PredictorReady.
	_ = baseConditionSet.Manage(s).ClearCondition(component.ReadyCondition())
}

// MarkServiceNotOwned marks a component as not ready because a Knative Service with its name already exists and is
// not owned by this InferenceService.
func (s *InferenceServiceStatus) MarkServiceNotOwned(component ComponentType, name string) {
	s.conditionManager(component).MarkFalse(component.ReadyCondition(), "NotOwned",
		"Knative Service %q already exists and is not owned by this InferenceService: "+
			"delete it, or rename the InferenceService", name)
}

// MarkServiceRejected marks a component as not ready because its Knative Service could not be created or updated.
func (s *InferenceServiceStatus) MarkServiceRejected(component ComponentType, err error) {
	s.conditionManager(component).MarkFalse(component.ReadyCondition(), "ServiceNotWritten", "%s", err.Error())
}

// PropagateService updates the status and condition of a component from its Knative Service.
func (s *InferenceServiceStatus) PropagateService(component ComponentType, service *servingv1.Service) {
	oldStatus := s.Components[component]
	s.setComponent(component, ComponentStatus{
		ServiceName:               service.Name,
		ServiceGeneration:         service.Generation,
		URL:                       service.Status.URL,
		LatestCreatedRevision:     service.Status.LatestCreatedRevisionName,
		LatestReadyRevision:       service.Status.LatestReadyRevisionName,
		LatestRolledoutRevision:   oldStatus.LatestRolledoutRevision,
		PreviousRolledoutRevision: oldStatus.PreviousRolledoutRevision,
		Traffic:                   service.Status.DeepCopy().Traffic,
		Logger:                    oldStatus.Logger,
	})

	// Clients call the transformer if there is one, and the predictor otherwise.
	isEntryPoint := component == TransformerComponent ||
		(component == PredictorComponent && !s.hasComponent(TransformerComponent))
	if isEntryPoint {
		s.URL = service.Status.URL
		s.Address = service.Status.Address
	}

	s.propagateReadiness(component, service)
}

func (s *InferenceServiceStatus) propagateReadiness(component ComponentType, service *servingv1.Service) {
	readyCondition := service.Status.GetCondition(apis.ConditionReady)
	// Prefer the Configuration's failure, which names the root cause, such as an image that cannot be pulled. The
	// Route reports only that there is no Revision.
	configurationCondition := service.Status.GetCondition(servingv1.ServiceConditionConfigurationsReady)
	if readyCondition.IsFalse() && configurationCondition.IsFalse() {
		readyCondition = configurationCondition
	}

	manager := s.conditionManager(component)
	conditionType := component.ReadyCondition()
	switch {
	case service.Generation != service.Status.ObservedGeneration:
		manager.MarkUnknown(conditionType, "OutOfDate", "Knative Serving has not yet processed the latest change")
	case readyCondition == nil:
		manager.MarkUnknown(conditionType, "Deploying", "Knative Serving has not yet reported a status")
	case readyCondition.IsTrue():
		manager.MarkTrue(conditionType)
	case readyCondition.IsFalse():
		manager.MarkFalse(conditionType, readyCondition.Reason, "%s", readyCondition.Message)
	default:
		manager.MarkUnknown(conditionType, readyCondition.Reason, "%s", readyCondition.Message)
	}
}

// SetRollout records the names of the last two Revisions that received all of a component's traffic.
func (s *InferenceServiceStatus) SetRollout(component ComponentType, latestRevision, previousRevision string) {
	status, found := s.Components[component]
	if !found && latestRevision == "" && previousRevision == "" {
		return
	}
	status.LatestRolledoutRevision = latestRevision
	status.PreviousRolledoutRevision = previousRevision
	s.setComponent(component, status)
}

// GetLogger returns the status of a component's logger, or nil if it has none.
func (s *InferenceServiceStatus) GetLogger(component ComponentType) *LoggerStatus {
	if component == PredictorComponent {
		return s.Logger
	}
	return s.Components[component].Logger
}

// SetLogger sets the status of a component's logger. A nil logger clears it.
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

// MarkLoggers sets each logger condition to false if problems has an entry for it, and to true otherwise. The
// conditions cover the loggers of all components.
func (s *InferenceServiceStatus) MarkLoggers(problems Problems) {
	problems.Mark(baseConditionSet.Manage(s), allLoggerConditions...)
}

// ClearLogger removes status.logger and the logger conditions. Call it when no component has a logger.
func (s *InferenceServiceStatus) ClearLogger() {
	s.Logger = nil
	for _, conditionType := range allLoggerConditions {
		// ClearCondition fails only for conditions that Ready depends on, and Ready depends on no logger condition.
		_ = baseConditionSet.Manage(s).ClearCondition(conditionType)
	}
}

func (s *InferenceServiceStatus) setComponent(component ComponentType, status ComponentStatus) {
	if s.Components == nil {
		s.Components = make(map[ComponentType]ComponentStatus, 1)
	}
	s.Components[component] = status
}
