/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package manifest reads Kubernetes manifests without a cluster. It extracts the models that have a logger and the
// Triggers that subscribe to their events, and checks only the fields that it reads.
package manifest

import (
	"cmp"
	"encoding/json"
	"errors"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

var errBinding = errors.New("sidenote dev does not run bindings: " +
	"put its logger into an InferenceService of serving.kubeflow.org/v1beta1, or leave the binding out")

// Manifests is the result of Read.
type Manifests struct {
	Models   []Model
	Triggers []Trigger
	// Ignored lists the objects that have no effect without a cluster, each as "KIND NAME".
	Ignored []string
}

// Model is a component of an InferenceService that has a logger.
type Model struct {
	// Name identifies the model to the user: the object's name, with a suffix for a transformer or an explainer.
	Name      string
	Namespace string
	// Service is the name of the Knative Service, which the events carry in their "source" attribute.
	Service string
	// InferenceService and Component are the values of the event attributes inferenceservicename and component.
	InferenceService string
	Component        string

	// Logger is the logger as written in the manifest.
	Logger loggerspec.Spec
	// Settings are the agent settings that Logger resolves to. They do not include the sink.
	Settings agentconfig.Settings
	// Warnings describe problems that a cluster would not reject, such as an attribute that cannot be added to events.
	Warnings []string
}

// Read reads manifests from files and directories. Like "kubectl apply -f", it does not descend into subdirectories.
// The error lists all problems, each with its file.
func Read(paths []string) (*Manifests, error) {
	objects, err := readObjects(paths)
	errs := []error{err}

	namespaces := make(map[string]metav1.ObjectMeta)
	for _, obj := range objects {
		if obj.APIVersion == "v1" && obj.Kind == "Namespace" {
			namespaces[obj.Metadata.Name] = obj.Metadata
		}
	}

	var manifests Manifests
	bindingsVersion := bindingsv1beta1.SchemeGroupVersion.String()
	for _, obj := range objects {
		obj.Metadata.Namespace = cmp.Or(obj.Metadata.Namespace, "default")
		obj.namespace = namespaces[obj.Metadata.Namespace]
		switch obj.APIVersion + " " + obj.Kind {
		case "v1 Namespace": // It only supplies attributes.
		case v1beta1.SchemeGroupVersion.String() + " InferenceService":
			errs = append(errs, manifests.addInferenceService(obj, (*Model).resolveLogger))
		case "serving.kserve.io/v1beta1 InferenceService":
			errs = append(errs, manifests.addInferenceService(obj, (*Model).resolveKServeLogger))
		case bindingsVersion + " LoggerBinding", bindingsVersion + " ClusterLoggerBinding":
			// Reject a binding instead of ignoring it, or its Triggers would seem to match nothing.
			errs = append(errs, obj.fieldError("kind", errBinding))
		case "eventing.knative.dev/v1 Trigger":
			errs = append(errs, manifests.addTrigger(obj))
		default:
			manifests.Ignored = append(manifests.Ignored, obj.String())
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return &manifests, nil
}

// componentSpec is the part of a predictor, a transformer or an explainer that concerns logging.
type componentSpec struct {
	Logger      *json.RawMessage  `json:"logger"`
	Annotations map[string]string `json:"annotations"`
}

// addInferenceService adds a model for each component of an InferenceService that has a logger.
func (m *Manifests) addInferenceService(obj *object, resolve func(*Model, *object, componentSpec) error) error {
	var spec map[string]json.RawMessage
	if err := json.Unmarshal(obj.Spec, &spec); err != nil {
		return obj.fieldError("spec", err)
	}

	var errs []error
	hasLogger := false
	for _, name := range v1beta1.ComponentTypes() {
		var component componentSpec
		if value, exists := spec[string(name)]; exists {
			if err := json.Unmarshal(value, &component); err != nil {
				return obj.fieldError(name.Path(), err)
			}
		}
		if component.Logger == nil {
			continue
		}
		hasLogger = true

		model := newComponentModel(obj, name)
		errs = append(errs, resolve(&model, obj, component))
		m.Models = append(m.Models, model)
	}
	if !hasLogger {
		m.Ignored = append(m.Ignored, obj.String()+" (no logger)")
	}
	return errors.Join(errs...)
}

// newComponentModel returns the model for a component of an InferenceService, without a logger.
func newComponentModel(inferenceService *object, component v1beta1.ComponentType) Model {
	name := inferenceService.Metadata.Name
	model := Model{
		Name:             name,
		Namespace:        inferenceService.Metadata.Namespace,
		Service:          (&v1beta1.InferenceService{ObjectMeta: inferenceService.Metadata}).ServiceName(component),
		InferenceService: name,
		Component:        string(component),
	}
	if component != v1beta1.PredictorComponent {
		model.Name += "-" + model.Component
	}
	return model
}

// resolveLogger sets Logger, Settings and Warnings. The error lists the problems for which admission would reject the
// logger.
func (m *Model) resolveLogger(inferenceService *object, component componentSpec) error {
	path := "spec." + m.Component + ".logger"
	err := inferenceService.decodeStrict(path, *component.Logger, &m.Logger, "sink", "delivery", "spool", "resources")
	if err != nil {
		return err
	}
	m.Logger.FieldPath = path
	objectMeta := metadata.Object{
		Annotations: inferenceService.Metadata.Annotations,
		Labels:      inferenceService.Metadata.Labels,

		NamespaceAnnotations: inferenceService.namespace.Annotations,
		NamespaceLabels:      inferenceService.namespace.Labels,
	}
	settings, problems := loggerspec.Resolve(m.Logger, objectMeta, loggerspec.DefaultPolicy())
	if settings != nil {
		m.Settings = *settings
	}

	var errs []error
	for _, problem := range problems {
		if !problem.Blocking {
			m.Warnings = append(m.Warnings, problem.String())
			continue
		}
		lastField := problem.Fields[len(problem.Fields)-1]
		errs = append(errs, inferenceService.fieldError(lastField, errors.New(problem.String())))
	}
	return errors.Join(errs...)
}
