/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package manifest

import (
	"encoding/json"
	"errors"
	"maps"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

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
		Name     string                `json:"name"`
		Selector *metav1.LabelSelector `json:"selector"`
	} `json:"subject"`
	Logger loggerspec.Spec `json:"logger"`
}

// knativeService is a Knative Service that a LoggerBinding can select.
type knativeService struct {
	// model describes the Service. Its Logger is unset until a binding selects it.
	model  Model
	labels labels.Set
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
	// As in a cluster, an invalid selector matches nothing.
	selector, err := metav1.LabelSelectorAsSelector(b.Subject.Selector)
	return err == nil && selector.Matches(service.labels)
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
		serviceLabels := labels.Set{inferenceServiceLabel: obj.Metadata.Name, componentLabel: component}
		maps.Copy(serviceLabels, obj.Metadata.Labels)
		model := newComponentModel(obj, component)
		services = append(services, knativeService{model: model, labels: serviceLabels, manifest: obj})
	}
	return services
}
