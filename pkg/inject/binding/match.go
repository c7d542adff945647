/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package binding

import (
	"cmp"
	"context"

	"k8s.io/apimachinery/pkg/types"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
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
	sidecar.LoggedService

	// Binding and BindingUID identify the binding.
	Binding    selection.Rank
	BindingUID types.UID
	// NeedsTokens is true if the binding has a separate sink in each namespace and those sinks require OIDC tokens.
	NeedsTokens bool
}

// DesiredAgent returns the agent to inject into a new template. The agent records the name of the binding, because the
// owner of the Service might not be allowed to read ClusterLoggerBindings.
func (m *Match) DesiredAgent(ctx context.Context, cfg *config.Config) *sidecar.Agent {
	agent := m.LoggedService.DesiredAgent(ctx, cfg)
	agent.Binding = m.Binding.String()
	if m.Binding.Namespace == "" && m.HasSinkRefWithoutNamespace(cfg.Logger) {
		agent.Audience, agent.DeadLetterAudience = m.perNamespaceAudiences(cfg.Logger)
	}
	return agent
}

// perNamespaceAudiences derives the token audiences of per-namespace sinks from their references. The webhook may
// fail to resolve these sinks, yet must inject the same agent as the controller.
func (m *Match) perNamespaceAudiences(loggerConfig *config.Logger) (audience, deadLetterAudience string) {
	if !m.NeedsTokens {
		return "", ""
	}
	sink, deadLetterSink := m.Destinations(loggerConfig)
	if deadLetterSink != nil {
		deadLetterAudience = v1beta1.DefaultAudience(*deadLetterSink)
	}
	return v1beta1.DefaultAudience(*sink), deadLetterAudience
}

// HasSinkWithAudience reports whether the resolved sink or dead letter sink requires an OIDC token.
func (m *Match) HasSinkWithAudience() bool {
	return (m.Sink != nil && m.Sink.Audience != nil) || (m.DeadLetterSink != nil && m.DeadLetterSink.Audience != nil)
}

// IsOwnSink reports whether a Knative Service is its own sink. Logging it would cause an endless loop of events.
func (m *Match) IsOwnSink(service *servingv1.Service) bool {
	return m.Sink != nil && sidecar.URLTargetsService(m.Sink.URL, service.Name, service.Namespace, service.Status.URL)
}

// newLoggedService describes the given Knative Service, with an empty logger. The events of a KServe component carry
// the names of its InferenceService and component. Any other Service is treated as a predictor under its own name.
func newLoggedService(service *servingv1.Service) sidecar.LoggedService {
	loggedService := sidecar.LoggedService{
		Namespace:        service.Namespace,
		Service:          service.Name,
		SettingsService:  settingsService,
		InferenceService: service.Name,
		Component:        v1beta1.PredictorComponent,
		Logger:           new(v1beta1.LoggerSpec),
		MetadataSource:   metadata.Object{Annotations: service.Annotations, Labels: service.Labels},
	}
	if service.Labels[kserveInferenceServiceLabelKey] == "" && !selection.IsOwnedByKServe(service) {
		return loggedService
	}

	// The service of an InferenceGraph lacks the label, and has the name of the graph.
	loggedService.InferenceService = cmp.Or(service.Labels[kserveInferenceServiceLabelKey], service.Name)
	component := v1beta1.ComponentType(service.Labels[kserveComponentLabelKey])
	if component == v1beta1.TransformerComponent || component == v1beta1.ExplainerComponent {
		loggedService.Component = component
	}

	// Read the metadata from the template. KServe copies the annotations and labels of its InferenceService there, and
	// KServe's dry-run requests, which it uses to detect changes, lack the Service's own annotations.
	template := &service.Spec.Template
	loggedService.MetadataSource = metadata.Object{Annotations: template.Annotations, Labels: template.Labels}
	return loggedService
}
