/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package manifest reads Kubernetes manifests without a cluster. It extracts the models that a logger or a binding logs,
// and the Triggers that subscribe to their events, and checks only the fields that it reads.
package manifest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	bindingsv1beta1 "github.com/sidenote-dev/sidenote/pkg/apis/bindings/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// Manifests is the result of Read.
type Manifests struct {
	Models   []Model
	Triggers []Trigger
	// Ignored lists the objects that have no effect without a cluster, each as "KIND NAME".
	Ignored []string
	// Warnings describe the bindings that have no effect, and the Triggers that get other events than on a cluster.
	// Each has the form "KIND NAME: PROBLEM".
	Warnings []string
}

// Model is a component of an InferenceService that has a logger, or a Knative Service that a binding logs.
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
	// Bindings names the binding that has Logger, if any, and what other bindings add to it.
	Bindings []string
	// Settings are the agent settings that Logger resolves to. They do not include the sink.
	Settings agentconfig.Settings
	// Warnings describe problems that a cluster would not reject, such as an attribute that cannot be added to events.
	Warnings []string
}

// reader builds Manifests.
type reader struct {
	Manifests
	namespaces map[string]*metav1.ObjectMeta
	bindings   []*binding
	// hasModelObjects is true if a file has an InferenceService or a Knative Service, whether or not it is logged.
	hasModelObjects bool
	// hasIgnoredLoggerObjects is true if an ignored object is in an API group of models or bindings. Its kind or
	// version may be misspelled, so default settings could send bodies that it was meant to redact.
	hasIgnoredLoggerObjects bool
}

// Read reads manifests from files and directories. Like "kubectl apply -f", it does not descend into subdirectories.
// The error lists all problems, each with its file.
func Read(paths []string) (*Manifests, error) {
	objects, err := readObjects(paths)
	errs := []error{err}

	r := &reader{namespaces: make(map[string]*metav1.ObjectMeta)}
	var others []*object
	for _, obj := range objects {
		obj.Metadata.Namespace = cmp.Or(obj.Metadata.Namespace, metav1.NamespaceDefault)
		// Namespaces and bindings come first, because they apply to the models of all files.
		switch bindingsVersion := bindingsv1beta1.SchemeGroupVersion.String(); obj.APIVersion + " " + obj.Kind {
		case "v1 Namespace":
			r.namespaces[obj.Metadata.Name] = &obj.Metadata
		case bindingsVersion + " LoggerBinding":
			errs = append(errs, r.addBinding(parseLoggerBinding(obj)))
		case bindingsVersion + " ClusterLoggerBinding":
			errs = append(errs, r.addBinding(parseClusterBinding(obj)))
		default:
			others = append(others, obj)
		}
	}
	for _, obj := range others {
		obj.namespace = r.namespace(obj.Metadata.Namespace)
		errs = append(errs, r.add(obj))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	if !r.hasModelObjects {
		r.addStandInModel()
	}
	r.warnOfUnusedBindings()
	return &r.Manifests, nil
}

func (r *reader) namespace(name string) metav1.ObjectMeta {
	return newNamespace(name, r.namespaces[name])
}

func (r *reader) addBinding(b *binding, err error) error {
	if err == nil {
		r.bindings = append(r.bindings, b)
	}
	return err
}

func (r *reader) add(obj *object) error {
	switch obj.APIVersion + " " + obj.Kind {
	case v1beta1.SchemeGroupVersion.String() + " InferenceService":
		return r.addInferenceService(obj, r.addComponent)
	case kserveVersion + " InferenceService":
		return r.addInferenceService(obj, r.addKServeComponent)
	case "serving.knative.dev/v1 Service":
		return r.addKnativeService(obj)
	case "eventing.knative.dev/v1 Trigger":
		return r.addTrigger(obj)
	default:
		r.Ignored = append(r.Ignored, obj.String())
		r.hasIgnoredLoggerObjects = r.hasIgnoredLoggerObjects || strings.HasPrefix(obj.APIVersion, "serving.") ||
			strings.HasPrefix(obj.APIVersion, "bindings.")
		return nil
	}
}

// componentSpec is the part of a predictor, a transformer or an explainer that concerns logging.
type componentSpec struct {
	Logger      *json.RawMessage  `json:"logger"`
	Annotations map[string]string `json:"annotations"`
	Labels      map[string]string `json:"labels"`

	componentType v1beta1.ComponentType
}

// addInferenceService calls addComponent for each component of an InferenceService.
func (r *reader) addInferenceService(obj *object, addComponent func(*object, componentSpec) error) error {
	var spec map[string]json.RawMessage
	if err := json.Unmarshal(obj.Spec, &spec); err != nil {
		return obj.fieldError("spec", err)
	}

	r.hasModelObjects = true
	var errs []error
	modelsBefore := len(r.Models)
	for _, name := range v1beta1.ComponentTypes() {
		value, exists := spec[string(name)]
		if !exists {
			continue
		}
		component := componentSpec{componentType: name}
		if err := json.Unmarshal(value, &component); err != nil {
			return obj.fieldError(name.Path(), err)
		}
		errs = append(errs, addComponent(obj, component))
	}
	if len(r.Models) == modelsBefore {
		r.Ignored = append(r.Ignored, obj.String()+" (no logger)")
	}
	return errors.Join(errs...)
}

// newComponentModel returns the model for a component, without a logger and a Service.
func newComponentModel(name, namespace string, component v1beta1.ComponentType) Model {
	model := Model{Name: name, Namespace: namespace, InferenceService: name, Component: string(component)}
	if component != v1beta1.PredictorComponent {
		model.Name += "-" + model.Component
	}
	return model
}

// addComponent adds the model for a component of Sidenote's InferenceService, if it has a logger. The error lists the
// problems for which admission would reject the logger.
func (r *reader) addComponent(inferenceService *object, component componentSpec) error {
	if component.Logger == nil {
		return nil
	}
	meta, namespace := &inferenceService.Metadata, &inferenceService.namespace
	isvc := &v1beta1.InferenceService{ObjectMeta: *meta}
	bindings := r.bindingsIn(namespace)
	decision := r.use(bindings.DecideComponent(isvc, component.componentType))
	logged := bindings.ComponentModel(isvc, component.componentType, decision)
	logged.LoggerPath = "spec." + string(component.componentType) + ".logger"
	logged.Logger = new(v1beta1.LoggerSpec)
	err := inferenceService.decodeStrict(logged.LoggerPath, *component.Logger, logged.Logger,
		"sink", "delivery", "spool", "resources")
	if err != nil {
		return err
	}

	var errs []error
	m, problems := resolve(logged, decision)
	for _, problem := range problems {
		if !problem.Blocking || problem.Amendment != "" {
			m.Warnings = append(m.Warnings, problem.String())
			continue
		}
		lastField := problem.Fields[len(problem.Fields)-1]
		errs = append(errs, inferenceService.fieldError(lastField, errors.New(problem.String())))
	}
	r.Models = append(r.Models, m)
	return errors.Join(errs...)
}

// resolve returns a model with the settings that it would get in a cluster with the default configuration.
func resolve(logged selection.Model, decision selection.Decision) (Model, []loggerspec.Problem) {
	m := newComponentModel(logged.InferenceService, logged.Namespace, logged.Component)
	m.Service, m.Logger, m.Bindings = logged.Service, logged.Logger.ToSpec(), describeDecision(decision)
	m.Logger.FieldPath = logged.LoggerPath
	settings, problems := logged.Settings(config.FromContextOrDefaults(context.Background()))
	if settings != nil {
		m.Settings = *settings
		m.Settings.Sink = agentconfig.Destination{}
	}
	return m, problems
}
