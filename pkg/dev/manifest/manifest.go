/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package manifest reads the YAML that goes to a cluster, and tells a process
// without a cluster what it means: which models have a logger, and which Triggers
// subscribe to their events.
package manifest

import (
	"encoding/json"
	"errors"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

// Manifests is what files say about models and their events.
type Manifests struct {
	Models   []Model
	Triggers []Trigger
	// Unused names the objects that need a cluster.
	Unused []string
}

// Model is a component of an InferenceService, or a Knative Service, with a logger.
type Model struct {
	// Name is what its owner calls it. Service is the name of its Knative Service,
	// which is the source of its events.
	Name, Namespace, Service    string
	InferenceService, Component string

	Logger loggerspec.Spec
	// Settings are what its agent follows, apart from the sink.
	Settings agentconfig.Settings
	// Notes say which attributes events go without.
	Notes []string
}

// Read reads files, and the files in folders. An error names the file, the line and
// the field of each problem.
func Read(paths []string) (*Manifests, error) {
	objects, err := readObjects(paths)
	errs := []error{err}
	var m Manifests
	var services []*object
	var bindings []*binding
	for _, o := range objects {
		if o.Metadata.Namespace == "" {
			o.Metadata.Namespace = "default"
		}
		var err error
		switch o.APIVersion + " " + o.Kind {
		case "serving.kubeflow.org/v1beta1 InferenceService":
			err = m.addInferenceService(o)
		case "serving.kserve.io/v1beta1 InferenceService", "serving.knative.dev/v1 Service":
			services = append(services, o)
		case "bindings.sidenote.dev/v1alpha1 LoggerBinding":
			var b *binding
			if b, err = readBinding(o); err == nil {
				bindings = append(bindings, b)
			}
		case "eventing.knative.dev/v1 Trigger":
			err = m.addTrigger(o)
		default:
			m.Unused = append(m.Unused, o.String())
		}
		errs = append(errs, err)
	}
	for _, b := range bindings {
		errs = append(errs, m.bind(b, services))
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return &m, nil
}

// addInferenceService adds each component that has a logger.
func (m *Manifests) addInferenceService(o *object) error {
	if err := checkInferenceService()(o); err != nil {
		return err
	}
	var spec map[string]struct {
		Logger *loggerspec.Spec `json:"logger"`
	}
	if err := json.Unmarshal(o.Spec, &spec); err != nil {
		return o.errorAt([]string{"spec"}, err)
	}
	var errs []error
	for _, component := range []string{"predictor", "transformer", "explainer"} {
		written := spec[component].Logger
		if written == nil {
			continue
		}
		model := Model{
			Name: o.Metadata.Name, Namespace: o.Metadata.Namespace, Service: o.Metadata.Name + "-" + component + "-default",
			InferenceService: o.Metadata.Name, Component: component, Logger: *written,
		}
		if component != "predictor" {
			model.Name += "-" + component
		}
		errs = append(errs, model.resolve(o, "spec."+component+".logger", o))
		m.Models = append(m.Models, model)
	}
	if len(errs) == 0 {
		m.Unused = append(m.Unused, o.String()+" (it has no logger)")
	}
	return errors.Join(errs...)
}

// resolve says what the logger means for an object that has the annotations and labels. An error has each line for which a
// cluster refuses the object in which the logger is.
func (m *Model) resolve(in *object, path string, of *object) error {
	m.Logger.FieldPath = path
	settings, problems := loggerspec.Resolve(m.Logger, metadata.Object{Annotations: of.Metadata.Annotations, Labels: of.Metadata.Labels}, loggerspec.DefaultPolicy())
	var errs []error
	for _, problem := range problems {
		if !problem.Blocking {
			m.Notes = append(m.Notes, problem.String())
			continue
		}
		field := strings.FieldsFunc(problem.Fields[len(problem.Fields)-1], func(r rune) bool { return strings.ContainsRune(".[]", r) })
		errs = append(errs, in.errorAt(field, errors.New(problem.String())))
	}
	if settings != nil {
		m.Settings = *settings
	}
	return errors.Join(errs...)
}
