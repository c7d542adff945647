/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package selection

import (
	"cmp"
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	duckv1 "knative.dev/pkg/apis/duck/v1"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// Model has all that decides the settings of a Knative Service's agents, except for the cluster's configuration.
type Model struct {
	// Namespace is the namespace of the Knative Service.
	Namespace string
	// Service is the name of the Knative Service. It is empty during admission of a Service that uses generateName. The
	// agents then get the name from their pod.
	Service string
	// InferenceService and Component identify the model in its events.
	InferenceService string
	Component        v1beta1.ComponentType
	// Logger is the logger spec, with defaults applied. LoggerPath is its path in problems, by default "logger".
	Logger     *v1beta1.LoggerSpec
	LoggerPath string
	// Restrictions are those of the bindings that hold for the Service. Settings adds them to Logger.
	Restrictions Restrictions
	// Amendments are the attributes that bindings add to Logger.
	Amendments loggerspec.Amendments
	// MetadataSource supplies the annotations and labels that the logger refers to.
	MetadataSource metadata.Object
	// Sink is the resolved sink. While it is nil, the agents buffer their events, unless SinkRefused is set.
	Sink *duckv1.Addressable
	// SinkRefused is true if Sink is nil because the sink is forbidden or would form a loop. Logging is then off.
	SinkRefused bool
	// SinkLimitBytes is the size of the largest body that Sink is known to take, or 0. It is the default of
	// maxPayloadBytes, except in the kserve profile, whose subscribers expect whole bodies.
	SinkLimitBytes int64
	// DeadLetterSink is the resolved dead-letter sink, or nil.
	DeadLetterSink *duckv1.Addressable
}

// ServiceModel returns the Model of a Knative Service, whose Logger is nil if the decision has no winner. The events of a
// KServe component carry the names of its InferenceService and component. Any other Service is treated as a predictor
// under its own name.
func (n Namespace) ServiceModel(service, template metav1.Object, d Decision) Model {
	name, component, source := DescribeModel(service, template)
	m := n.newModel(source, d)
	m.Namespace, m.Service, m.InferenceService = service.GetNamespace(), service.GetName(), name
	m.Component = cmp.Or(v1beta1.ComponentType(component), v1beta1.PredictorComponent)
	winner := d.Winner
	if winner == nil {
		return m
	}

	m.Logger = winner.Logger().DeepCopy()
	m.Logger.SetDefaults(context.Background()) // The binding might have bypassed the defaulting webhook.
	// A stale status might hold the addresses of sinks that the spec no longer names.
	if status := winner.Status; status.ObservedGeneration == winner.Generation {
		m.Sink, m.DeadLetterSink = status.Sink, status.DeadLetterSink
		m.SinkRefused = status.GetCondition(v1beta1.SinkResolved).GetReason() == v1beta1.ReasonSinkNotAllowed
	}
	return m
}

// ComponentModel returns the Model of a component of one of Sidenote's InferenceServices, without resolved sinks.
func (n Namespace) ComponentModel(isvc *v1beta1.InferenceService, component v1beta1.ComponentType, d Decision) Model {
	m := n.newModel(isvc.MetadataObject(), d)
	m.Namespace, m.Service, m.InferenceService, m.Component = isvc.Namespace, isvc.ServiceName(component), isvc.Name, component
	if spec := isvc.Spec.Component(component); spec != nil {
		m.Logger = spec.Logger
	}
	return m
}

func (n Namespace) newModel(source metadata.Object, d Decision) Model {
	return Model{Restrictions: d.Restrictions, Amendments: d.Amendments, MetadataSource: n.addMetadata(source)}
}

// addMetadata lets a logger read the annotations and labels of the namespace.
func (n Namespace) addMetadata(source metadata.Object) metadata.Object {
	if n.object != nil {
		source.NamespaceAnnotations, source.NamespaceLabels = n.object.GetAnnotations(), n.object.GetLabels()
	}
	return source
}

// Settings resolves the settings of the Service's agents, and returns any problems with the logger. It is pure, and the
// webhook, the controllers, previews, sidenote check and sidenote dev all call it. The settings are nil if the logger is
// invalid, in which case running agents should keep their previous settings.
func (m Model) Settings(cfg *config.Config) (*agentconfig.Settings, []loggerspec.Problem) {
	settings, problems := m.Logger.Resolve(
		cmp.Or(m.LoggerPath, "logger"), m.MetadataSource, cfg, m.Restrictions.Union(), m.Amendments)
	if settings == nil {
		return nil, problems
	}

	settings.Service = m.Service
	settings.InferenceService = m.InferenceService
	settings.Namespace = m.Namespace
	settings.Component = string(m.Component)
	if settings.MaxPayloadBytes == 0 && settings.Profile != agentconfig.ProfileKServe {
		settings.MaxPayloadBytes = m.SinkLimitBytes
	}

	switch {
	case m.Sink != nil:
		settings.Sink = *toAgentDestination(m.Sink)
	case m.SinkRefused:
		settings.Off = true
		settings.SinkRefused = true
	default:
		settings.Sink = agentconfig.Destination{URL: agentconfig.Unresolved}
	}
	if m.Logger.Delivery != nil {
		settings.Delivery.DeadLetterSink = toAgentDestination(m.DeadLetterSink)
	}
	return settings, problems
}

// TokenAudience returns the OIDC audience that a sink advertises, or "" if it has none. Without an audience, no token
// is mounted. If Knative Eventing's authentication is enabled later, the agent gets its token only with the next
// Revision, because the token requires a new volume.
func TokenAudience(address *duckv1.Addressable) string {
	if address == nil || address.Audience == nil {
		return ""
	}
	return *address.Audience
}

// toAgentDestination converts a resolved address, without its CA certificates. It returns nil for nil.
func toAgentDestination(address *duckv1.Addressable) *agentconfig.Destination {
	if address == nil {
		return nil
	}
	return &agentconfig.Destination{URL: address.URL.String(), Audience: TokenAudience(address)}
}

// IsRestricted reports whether the logger, a binding or the cluster's configuration keeps any data in the pod. Unlike
// Settings, it also answers for an invalid logger.
func (m Model) IsRestricted(cfg *config.Config) bool {
	return !m.Logger.Restrictions().Union(m.Restrictions.Union()).Union(cfg.Logger.Restrictions()).IsZero()
}
