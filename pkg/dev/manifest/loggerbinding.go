/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package manifest

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
)

// The labels that KServe gives the Knative Services of its InferenceServices.
const (
	inferenceServiceLabel = "serving.kserve.io/inferenceservice"
	componentLabel        = "component"
)

// binding is a LoggerBinding.
type binding struct {
	*object
	Subject struct {
		Name     string    `json:"name"`
		Selector *selector `json:"selector"`
	} `json:"subject"`
	Logger loggerspec.Spec `json:"logger"`
}

// selector is a LabelSelector of Kubernetes.
type selector struct {
	MatchLabels      map[string]string `json:"matchLabels"`
	MatchExpressions []struct {
		Key      string   `json:"key"`
		Operator string   `json:"operator"`
		Values   []string `json:"values"`
	} `json:"matchExpressions"`
}

func readBinding(o *object) (*binding, error) {
	if err := checkLoggerBinding()(o); err != nil {
		return nil, err
	}
	b := &binding{object: o}
	if err := json.Unmarshal(o.Spec, b); err != nil {
		return nil, o.errorAt([]string{"spec"}, err)
	}
	if b.Subject.Name == "" && b.Subject.Selector == nil {
		return nil, o.errorAt([]string{"spec", "subject"}, errors.New("write the name of a Knative Service, or a selector"))
	}
	return b, nil
}

// bind adds the models that a binding selects.
func (m *Manifests) bind(b *binding, services []*object) error {
	found := false
	for _, o := range services {
		for _, model := range knativeServices(o) {
			if o.Metadata.Namespace != b.Metadata.Namespace || !b.selects(model.Service, model.labels) {
				continue
			}
			found = true
			model.Logger = b.Logger
			if err := model.resolve(b.object, "spec.logger", o); err != nil {
				return err
			}
			m.Models = append(m.Models, model.Model)
		}
	}
	if !found {
		return b.errorAt([]string{"spec", "subject"}, fmt.Errorf("selects nothing in these files: add the Knative Service or KServe's InferenceService"))
	}
	return nil
}

func (b *binding) selects(service string, labels map[string]string) bool {
	if b.Subject.Name != "" {
		return b.Subject.Name == service
	}
	for key, value := range b.Subject.Selector.MatchLabels {
		if labels[key] != value {
			return false
		}
	}
	for _, e := range b.Subject.Selector.MatchExpressions {
		value, found := labels[e.Key]
		matches := map[string]bool{
			"In": found && slices.Contains(e.Values, value), "NotIn": !found || !slices.Contains(e.Values, value),
			"Exists": found, "DoesNotExist": !found,
		}
		if !matches[e.Operator] {
			return false
		}
	}
	return true
}

// bindable is a Knative Service that a binding may select.
type bindable struct {
	Model
	labels map[string]string
}

// knativeServices returns a Knative Service as it is, and those that KServe makes for
// the components of an InferenceService.
func knativeServices(o *object) (services []bindable) {
	name := o.Metadata.Name
	if o.Kind == "Service" {
		return []bindable{{Model{Name: name, Namespace: o.Metadata.Namespace, Service: name, InferenceService: name, Component: "predictor"}, o.Metadata.Labels}}
	}
	var spec map[string]json.RawMessage
	_ = json.Unmarshal(o.Spec, &spec)
	for _, component := range []string{"predictor", "transformer", "explainer"} {
		if _, found := spec[component]; !found {
			continue
		}
		labels := map[string]string{inferenceServiceLabel: name, componentLabel: component}
		maps.Copy(labels, o.Metadata.Labels)
		model := Model{Name: name, Namespace: o.Metadata.Namespace, Service: name + "-" + component, InferenceService: name, Component: component}
		if component != "predictor" {
			model.Name = model.Service
		}
		services = append(services, bindable{model, labels})
	}
	return services
}
