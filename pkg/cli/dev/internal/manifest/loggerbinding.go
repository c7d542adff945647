/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package manifest

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/logger/loggerspec"
)

// KServe sets these labels on the Knative Services of an InferenceService.
const (
	inferenceServiceLabel = "serving.kserve.io/inferenceservice"
	componentLabel        = "component"
)

// loggerBinding is the parsed spec of a LoggerBinding.
type loggerBinding struct {
	manifest *object
	Subject  struct {
		Name     string         `json:"name"`
		Selector *labelSelector `json:"selector"`
	} `json:"subject"`
	Logger loggerspec.Spec `json:"logger"`
}

// labelSelector mirrors metav1.LabelSelector, because the CLI does not depend on the Kubernetes libraries.
type labelSelector struct {
	MatchLabels      map[string]string  `json:"matchLabels"`
	MatchExpressions []labelRequirement `json:"matchExpressions"`
}

type labelRequirement struct {
	Key      string   `json:"key"`
	Operator string   `json:"operator"`
	Values   []string `json:"values"`
}

// knativeService is a Knative Service that a LoggerBinding can select.
type knativeService struct {
	// model describes the Service. Its Logger is unset until a binding selects it.
	model  Model
	labels map[string]string
	// manifest is the Knative Service itself, or the InferenceService for which KServe would create the Service.
	manifest *object
}

func parseLoggerBinding(obj *object) (*loggerBinding, error) {
	if err := loggerBindingSchema().validate(obj); err != nil {
		return nil, err
	}
	binding := &loggerBinding{manifest: obj}
	if err := json.Unmarshal(obj.Spec, binding); err != nil {
		return nil, obj.fieldError([]string{"spec"}, err)
	}
	if binding.Subject.Name == "" && binding.Subject.Selector == nil {
		return nil, obj.fieldError([]string{"spec", "subject"}, errors.New("must have a name or a selector"))
	}
	return binding, nil
}

// addBoundModels adds a model for each Knative Service that a binding selects. It returns an error if the binding
// selects none.
func (m *Manifests) addBoundModels(binding *loggerBinding, services []knativeService) error {
	matchedAny := false
	for _, service := range services {
		if !binding.selects(service) {
			continue
		}
		matchedAny = true

		model := service.model
		model.Logger = binding.Logger
		if err := model.resolveLogger(binding.manifest, "spec.logger", service.manifest); err != nil {
			return err
		}
		m.Models = append(m.Models, model)
	}
	if !matchedAny {
		err := errors.New("matches nothing in the manifests: add the Knative Service or the KServe InferenceService")
		return binding.manifest.fieldError([]string{"spec", "subject"}, err)
	}
	return nil
}

func (b *loggerBinding) selects(service knativeService) bool {
	if service.model.Namespace != b.manifest.Metadata.Namespace {
		return false
	}
	if b.Subject.Name != "" {
		return b.Subject.Name == service.model.Service
	}
	return b.Subject.Selector.matches(service.labels)
}

func (s *labelSelector) matches(labels map[string]string) bool {
	for key, value := range s.MatchLabels {
		if labels[key] != value {
			return false
		}
	}
	for _, requirement := range s.MatchExpressions {
		if !requirement.matches(labels) {
			return false
		}
	}
	return true
}

func (r labelRequirement) matches(labels map[string]string) bool {
	value, exists := labels[r.Key]
	switch r.Operator {
	case "In":
		return exists && slices.Contains(r.Values, value)
	case "NotIn":
		return !exists || !slices.Contains(r.Values, value)
	case "Exists":
		return exists
	case "DoesNotExist":
		return !exists
	default:
		return false
	}
}

// newKnativeService converts the manifest of a Knative Service, which is treated as a predictor.
func newKnativeService(obj *object) knativeService {
	model := Model{
		Name:             obj.Metadata.Name,
		Namespace:        obj.Metadata.Namespace,
		Service:          obj.Metadata.Name,
		InferenceService: obj.Metadata.Name,
		Component:        predictorComponent,
	}
	return knativeService{model: model, labels: obj.Metadata.Labels, manifest: obj}
}

// kserveComponentServices returns the Knative Services that KServe would create for an InferenceService.
func kserveComponentServices(obj *object) []knativeService {
	// KServe's schema is not available here. An invalid spec has no components.
	var spec map[string]json.RawMessage
	_ = json.Unmarshal(obj.Spec, &spec)

	var services []knativeService
	for _, component := range components {
		if _, found := spec[component]; !found {
			continue
		}
		labels := map[string]string{inferenceServiceLabel: obj.Metadata.Name, componentLabel: component}
		maps.Copy(labels, obj.Metadata.Labels)
		model := newComponentModel(obj, component)
		services = append(services, knativeService{model: model, labels: labels, manifest: obj})
	}
	return services
}
