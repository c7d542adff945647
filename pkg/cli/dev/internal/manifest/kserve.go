/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package manifest

import (
	"cmp"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/sidenote-dev/sidenote/pkg/cli/dev/internal/broker"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/network/egress"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

const kserveVersion = "serving.kserve.io/v1beta1"

// addKServeComponent adds the model for a component of KServe's InferenceService, if it has a logger or a binding logs it.
func (r *reader) addKServeComponent(inferenceService *object, component componentSpec) error {
	service := newKServeService(inferenceService, component)
	if component.Logger == nil {
		mode := inferenceService.Metadata.Annotations["serving.kserve.io/deploymentMode"]
		if hasKnativeService := mode != "Standard" && mode != "RawDeployment"; hasKnativeService {
			r.addBoundModel(service, r.bindingsIn(&service.namespace).Decide(&service))
		}
		return nil
	}

	m := newComponentModel(inferenceService.Metadata.Name, service.Namespace, component.componentType)
	m.Service = service.Name
	for _, b := range r.use(r.bindingsIn(&service.namespace).Decide(&service)).Selected {
		m.Warnings = append(m.Warnings, "KServe's logger ignores "+b.String()+": to apply it, remove that logger")
	}
	err := m.resolveKServeLogger(inferenceService, component)
	r.Models = append(r.Models, m)
	return err
}

// newKServeService returns the Knative Service that KServe creates for a component.
func newKServeService(inferenceService *object, component componentSpec) knativeService {
	meta, componentName := inferenceService.Metadata, string(component.componentType)
	ownLabels := labels.Set{selection.KServeLabelKey: meta.Name, "component": componentName}
	service := metav1.ObjectMeta{
		Name:        meta.Name + "-" + componentName,
		Namespace:   meta.Namespace,
		Labels:      labels.Merge(labels.Merge(meta.Labels, component.Labels), ownLabels),
		Annotations: labels.Merge(meta.Annotations, component.Annotations),
	}
	return knativeService{ObjectMeta: service, template: service, namespace: inferenceService.namespace}
}

// kserveLogger is KServe's LoggerSpec.
type kserveLogger struct {
	URL                 string   `json:"url"`
	Mode                string   `json:"mode"`
	MetadataHeaders     []string `json:"metadataHeaders"`
	MetadataAnnotations []string `json:"metadataAnnotations"`
}

// resolveKServeLogger sets Logger, Settings and Warnings from the arguments that KServe would give the agent.
func (m *Model) resolveKServeLogger(inferenceService *object, component componentSpec) error {
	path := "spec." + m.Component + ".logger"
	var logger kserveLogger
	err := inferenceService.decodeStrict(path, *component.Logger, &logger,
		"storage", "marshallerUrl", "batchSize", "batchInterval")
	if err != nil {
		return err
	}

	var annotations []string
	for _, key := range logger.MetadataAnnotations {
		if value := cmp.Or(component.Annotations[key], inferenceService.Metadata.Annotations[key]); value != "" {
			annotations = append(annotations, key+"="+value)
		} else {
			m.Warnings = append(m.Warnings, "metadataAnnotations lists "+key+", which is not an annotation of the model")
		}
	}
	arguments := []string{
		"--component-port=8080",
		"--log-url=" + cmp.Or(logger.URL, "#sidenote"),
		"--log-mode=" + logger.Mode,
		"--namespace=" + m.Namespace,
		"--metadata-headers=" + strings.Join(logger.MetadataHeaders, ","),
		"--metadata-annotations=" + strings.Join(annotations, ","),
	}
	if !loggerspec.AsksForSidenote(logger.URL) {
		m.Warnings = append(m.Warnings, "on a cluster, KServe's own agent logs this model, "+
			"unless its URL ends in #sidenote: see "+path+".url, or else KServe's defaultUrl")
	}
	config, problems := loggerspec.ParseArguments(arguments)
	for _, problem := range problems {
		m.Warnings = append(m.Warnings, problem.Error())
	}

	m.Settings = config.Settings
	m.Settings.Delivery = agentconfig.Delivery{}
	m.Logger.MaxPayloadBytes = new(m.Settings.MaxPayloadBytes)
	m.Logger.Sink = localSink(m.Settings.Sink.URL)
	return nil
}

// localSink returns the destination for a logger's URL, or nil for the default Broker. KServe has no references to
// objects, so a host such as sink.team-a is taken for a Service, whose deliveries are simulated.
func localSink(rawURL string) *loggerspec.Destination {
	switch sinkURL, err := agentconfig.ParseURL(rawURL); {
	case err != nil:
		return nil
	case egress.IsLoopback(sinkURL.Hostname()), broker.IsURL(sinkURL):
		return &loggerspec.Destination{URI: rawURL}
	default:
		return &loggerspec.Destination{Ref: &loggerspec.ObjectReference{Kind: "Service", Name: sinkURL.Hostname()}}
	}
}
