/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package binding

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

// settingsService is the Kubernetes Service of the binding controller, which serves the settings of bound agents.
const settingsService = "controller"

// The labels that KServe sets on the Knative Services of its InferenceServices.
const (
	kserveInferenceServiceLabelKey = "serving.kserve.io/inferenceservice"
	kserveComponentLabelKey        = "component"
)

// Match is a Knative Service together with the binding that applies to it.
type Match struct {
	sidecar.Subject

	// Binding is the metadata of the binding. Its namespace is empty for a ClusterLoggerBinding.
	Binding metav1.ObjectMeta
	// NeedsTokens is true if the binding has a separate sink in each namespace and those sinks require OIDC tokens.
	NeedsTokens bool
}

// DesiredAgent returns the agent to inject into a new template. The agent records the name of the binding, because
// the owner of the Service may not be allowed to read ClusterLoggerBindings.
func (m *Match) DesiredAgent(ctx context.Context, cfg *config.Config) *sidecar.Agent {
	agent := m.Subject.DesiredAgent(ctx, cfg)
	if m.Binding.Namespace != "" {
		agent.Binding = "LoggerBinding " + m.Binding.Name
		return agent
	}

	agent.Binding = "ClusterLoggerBinding " + m.Binding.Name
	if m.HasNamespaceLocalSinks(cfg.Logger) {
		agent.Audience, agent.DeadLetterAudience = m.namespaceLocalAudiences(cfg.Logger)
	}
	return agent
}

// namespaceLocalAudiences derives the token audiences of per-namespace sinks from their references. The webhook does
// not know the resolved addresses of these sinks, yet must inject the same agent as the controller.
func (m *Match) namespaceLocalAudiences(loggerConfig *config.Logger) (audience, deadLetterAudience string) {
	if !m.NeedsTokens {
		return "", ""
	}
	sink, deadLetterSink := m.Destinations(loggerConfig)
	if deadLetterSink != nil {
		deadLetterAudience = v1beta1.DefaultAudience(*deadLetterSink)
	}
	return v1beta1.DefaultAudience(*sink), deadLetterAudience
}

// IsOwnSink reports whether a Knative Service is its own sink. Logging it would cause an endless loop of events.
func (m *Match) IsOwnSink(service *servingv1.Service) bool {
	return m.Sink != nil && sidecar.URLTargetsService(m.Sink.URL, service.Name, service.Namespace, service.Status.URL)
}

// IsOwnedBySidenote reports whether one of Sidenote's InferenceServices controls a Knative Service. Such a Service has
// its own logger and is never bound.
func IsOwnedBySidenote(service *servingv1.Service) bool {
	owner := metav1.GetControllerOfNoCopy(service)
	if owner == nil {
		return false
	}
	gvk := schema.FromAPIVersionAndKind(owner.APIVersion, owner.Kind)
	return gvk.Group == serving.GroupName && gvk.Kind == "InferenceService"
}

// IsOwnedByKServe reports whether a Knative Service is a component of a KServe InferenceService.
func IsOwnedByKServe(service *servingv1.Service) bool {
	return service.Labels[kserveInferenceServiceLabelKey] != ""
}

// newSubject returns the subject for a Knative Service, with an empty logger. The events of a KServe component carry
// the names of its InferenceService and component. Any other Service is treated as a predictor under its own name.
func newSubject(service *servingv1.Service) sidecar.Subject {
	subject := sidecar.Subject{
		Namespace:        service.Namespace,
		Service:          service.Name,
		SettingsService:  settingsService,
		InferenceService: service.Name,
		Component:        v1beta1.PredictorComponent,
		Logger:           new(v1beta1.LoggerSpec),
		Metadata:         metadata.Object{Annotations: service.Annotations, Labels: service.Labels},
	}
	if !IsOwnedByKServe(service) {
		return subject
	}

	subject.InferenceService = service.Labels[kserveInferenceServiceLabelKey]
	component := v1beta1.ComponentType(service.Labels[kserveComponentLabelKey])
	if component == v1beta1.TransformerComponent || component == v1beta1.ExplainerComponent {
		subject.Component = component
	}

	// Read the metadata from the template. KServe copies the annotations and labels of its InferenceService there, and
	// the dry-run requests with which it detects changes lack the Service's own annotations.
	template := &service.Spec.Template
	subject.Metadata = metadata.Object{Annotations: template.Annotations, Labels: template.Labels}
	return subject
}
