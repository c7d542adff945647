/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package binding

import (
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/types"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// settingsService is the Kubernetes Service of the binding controller, which serves the settings of bound agents.
const settingsService = "controller"

// Match is a Knative Service together with the binding that applies to it.
type Match struct {
	sidecar.LoggedService

	// Decision says how all bindings that select the Service combine.
	Decision selection.Decision
	// Binding and BindingUID identify the binding.
	Binding    selection.Rank
	BindingUID types.UID
	// NeedsTokens is true if the binding has a separate sink in each namespace and those sinks require OIDC tokens.
	NeedsTokens bool
}

// ReportPatternLimit adds a problem if source, another binding than the one that applies, takes the Service's rules
// past a limit. The binding that applies gets that problem from its settings.
func (m *Match) ReportPatternLimit(source string, cfg *config.Config, problems v1beta1.Problems) {
	if err := slices.Concat(m.Restrictions, sidecar.ConfigRestrictions(cfg)).CheckLimitsFor(source); err != nil {
		problems.Add(v1beta1.LoggerValid, string(loggerspec.PatternsTooLarge), err)
	}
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

// Overruled returns the team's restrictions that the logger ignores, unless config-logger forbids as much.
func (m *Match) Overruled(cfg *config.Config) selection.Restrictions {
	return m.Decision.Overruled.NotMetBy(slices.Concat(m.Restrictions, sidecar.ConfigRestrictions(cfg)))
}

// IsOwnSink reports whether a Knative Service is its own sink. Logging it would cause an endless loop of events.
func (m *Match) IsOwnSink(service *servingv1.Service) bool {
	return m.Sink != nil && selection.URLTargetsService(m.Sink.URL, service.Name, service.Namespace, service.Status.URL)
}
