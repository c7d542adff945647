/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package v1beta1

import (
	"slices"

	"knative.dev/pkg/apis"

	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// ComponentType identifies a component of an InferenceService. Each component runs as a Knative Service.
type ComponentType string

const (
	// PredictorComponent is the model server.
	PredictorComponent ComponentType = "predictor"
	// TransformerComponent pre-processes requests for the predictor and post-processes its responses.
	TransformerComponent ComponentType = "transformer"
	// ExplainerComponent calls the predictor to explain its predictions.
	ExplainerComponent ComponentType = "explainer"
)

// ComponentTypes returns all component types, starting with the predictor.
func ComponentTypes() []ComponentType {
	return []ComponentType{PredictorComponent, TransformerComponent, ExplainerComponent}
}

// Path returns the field path of the component's spec, such as "spec.predictor".
func (c ComponentType) Path() string { return "spec." + string(c) }

// ReadyCondition returns the condition type that reports the readiness of the component's Knative Service.
func (c ComponentType) ReadyCondition() apis.ConditionType {
	switch c {
	case TransformerComponent:
		return TransformerReady
	case ExplainerComponent:
		return ExplainerReady
	default:
		return PredictorReady
	}
}

// Component returns the spec of a component, or nil if the component is not configured.
func (s *InferenceServiceSpec) Component(component ComponentType) *PredictorSpec {
	switch component {
	case PredictorComponent:
		return &s.Predictor
	case TransformerComponent:
		return s.Transformer
	case ExplainerComponent:
		return s.Explainer
	default:
		return nil
	}
}

// Components returns the configured components, starting with the predictor.
func (s *InferenceServiceSpec) Components() []ComponentType {
	return slices.DeleteFunc(ComponentTypes(), func(component ComponentType) bool {
		return s.Component(component) == nil
	})
}

// HasLogger reports whether any component has a logger.
func (s *InferenceServiceSpec) HasLogger() bool {
	return slices.ContainsFunc(s.Components(), func(component ComponentType) bool {
		return s.Component(component).Logger != nil
	})
}

// MetadataObject returns the annotations and labels that loggers read attribute values from.
func (is *InferenceService) MetadataObject() metadata.Object {
	return metadata.Object{Annotations: is.Annotations, Labels: is.Labels}
}
