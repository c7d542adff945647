/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package knativeservice

import (
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/serving"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
)

const (
	// settingsService is the Kubernetes Service of the InferenceService controller, which serves the settings of the
	// components' agents.
	settingsService = "inferenceservice-controller"

	// predictorHostEnvName is the environment variable that gives a transformer or explainer the predictor's hostname.
	predictorHostEnvName = "PREDICTOR_HOST"
)

// Component is the predictor, transformer or explainer of an InferenceService. Each runs as one Knative Service.
type Component struct {
	Type v1beta1.ComponentType
	// InferenceService is the object that the component belongs to.
	InferenceService *v1beta1.InferenceService
	// Spec is the spec of the component. It is empty, but not nil, if the InferenceService does not define it.
	Spec *v1beta1.PredictorSpec
}

// NewComponent returns a component of an InferenceService. The InferenceService does not have to define the component:
// the result then has an empty spec, and can still be used to derive names.
func NewComponent(isvc *v1beta1.InferenceService, componentType v1beta1.ComponentType) Component {
	spec := isvc.Spec.Component(componentType)
	if spec == nil {
		spec = &v1beta1.PredictorSpec{}
	}
	return Component{Type: componentType, InferenceService: isvc, Spec: spec}
}

// FindComponent returns the component whose Knative Service is named serviceName.
func FindComponent(isvc *v1beta1.InferenceService, serviceName string) (Component, bool) {
	for _, componentType := range isvc.Spec.Components() {
		if isvc.ServiceName(componentType) == serviceName {
			return NewComponent(isvc, componentType), true
		}
	}
	return Component{}, false
}

// LoggedService returns the component's Knative Service and its logging configuration. The caller fills in the resolved
// sinks and the namespace limits.
func (c Component) LoggedService() sidecar.LoggedService {
	model := selection.Namespace{}.ComponentModel(c.InferenceService, c.Type, selection.Decision{})
	return sidecar.LoggedService{Model: model, SettingsService: settingsService}
}

// labels returns the labels that identify the component's Knative Service and pods.
func (c Component) labels() map[string]string {
	return map[string]string{
		serving.InferenceServiceLabelKey: c.InferenceService.Name,
		serving.ComponentLabelKey:        string(c.Type),
	}
}

// addPredictorHost passes the predictor's hostname to the serving container of a transformer or explainer. It sets
// $PREDICTOR_HOST and adds the flags that KServe passes, which images built for KServe expect. A container that refers
// to $(PREDICTOR_HOST) has its own way of reading the hostname, and gets no flags.
func (c Component) addPredictorHost(pod *corev1.PodSpec) {
	container, port := sidecar.ServingContainer(pod.Containers)
	if c.Type == v1beta1.PredictorComponent || container == nil {
		return
	}
	isvc := c.InferenceService
	host := isvc.ServiceName(v1beta1.PredictorComponent) + "." + isvc.Namespace

	if !referencesPredictorHost(container) {
		addFlagIfMissing(container, "--model_name", isvc.Name)
		addFlagIfMissing(container, "--predictor_host", host)
		addFlagIfMissing(container, "--http_port", strconv.Itoa(int(port.ContainerPort)))
	}

	isPredictorHostEnv := func(env corev1.EnvVar) bool { return env.Name == predictorHostEnvName }
	if !slices.ContainsFunc(container.Env, isPredictorHostEnv) {
		// Insert the variable first, because an environment variable can only refer to earlier ones.
		container.Env = slices.Insert(container.Env, 0, corev1.EnvVar{Name: predictorHostEnvName, Value: host})
	}
}

// addFlagIfMissing appends a flag to the container's arguments, unless its command or arguments already have it.
func addFlagIfMissing(container *corev1.Container, flag, value string) {
	for _, arg := range slices.Concat(container.Command, container.Args) {
		if arg == flag || strings.HasPrefix(arg, flag+"=") {
			return
		}
	}
	container.Args = append(container.Args, flag, value)
}

// referencesPredictorHost reports whether the command, arguments or environment contain "$(PREDICTOR_HOST)".
func referencesPredictorHost(container *corev1.Container) bool {
	values := slices.Concat(container.Command, container.Args)
	for _, env := range container.Env {
		values = append(values, env.Value)
	}
	return slices.ContainsFunc(values, func(value string) bool {
		return strings.Contains(value, "$("+predictorHostEnvName+")")
	})
}
