/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/network"
	"knative.dev/pkg/system"
	servingconfig "knative.dev/serving/pkg/apis/config"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/inject/knativeconfig"
	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/settings/metadata"
)

// LoggedService is a Knative Service whose traffic is logged, together with its logging configuration. It is either
// selected by a binding or a component of an InferenceService.
type LoggedService struct {
	// Namespace is the namespace of the Knative Service.
	Namespace string
	// Service is the name of the Knative Service. It is empty during admission of a Service that uses generateName. The
	// agents then get the name from their pod.
	Service string
	// SettingsService is the name of the Kubernetes Service, in Sidenote's namespace, of the settings server that the
	// agents poll.
	SettingsService string
	// InferenceService and Component identify the model in its events.
	InferenceService string
	Component        v1beta1.ComponentType
	// Logger is the logger spec, with defaults applied.
	Logger *v1beta1.LoggerSpec
	// Restrictions are those of the bindings that hold for the Service. Settings adds them to Logger.
	Restrictions selection.Restrictions
	// Amendments are the attributes that bindings add to Logger.
	Amendments loggerspec.Amendments
	// IsLoggerClusterScoped is true if Logger is that of a ClusterLoggerBinding.
	IsLoggerClusterScoped bool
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
	// Limits are the LimitRanges and ResourceQuotas of the namespace.
	Limits NamespaceLimits
}

// SetNamespaceMetadata lets the logger read the annotations and labels of the Service's namespace.
func (s *LoggedService) SetNamespaceMetadata(namespace *corev1.Namespace) {
	s.MetadataSource.NamespaceAnnotations = namespace.Annotations
	s.MetadataSource.NamespaceLabels = namespace.Labels
}

// DesiredAgent returns the agent to inject into a new template of the Service. If the logger is invalid, the agent
// starts with logging turned off. ctx must carry Knative Serving's configuration and the root key of the settings.
func (s LoggedService) DesiredAgent(ctx context.Context, cfg *config.Config) *Agent {
	settings, problems := s.Settings(cfg)
	if settings == nil {
		settings = &agentconfig.Settings{Off: true}
	}

	features := servingconfig.FromContextOrDefaults(ctx).Features
	settingsHost := network.GetServiceHostname(s.SettingsService, system.Namespace())
	root := settingsroot.FromContext(ctx)
	if key := root.PollKey(s.Namespace); key != "" {
		// Go's HTTP client sends a password, and keeps it out of its errors.
		settingsHost = "sidecar:" + key + "@" + settingsHost
	}
	return &Agent{
		ContainerOptions: ContainerOptions{
			Image:                 cfg.Agent.Image,
			SettingsVersion:       agentconfig.SettingsVersion,
			SettingsRoot:          root.PublicKey,
			Audience:              tokenAudience(s.Sink),
			DeadLetterAudience:    tokenAudience(s.DeadLetterSink),
			MountsPseudonymKey:    cfg.Agent.MountsPseudonymKey || len(settings.Redact.Pseudonyms()) > 0,
			MultiContainerProbing: features.MultiContainerProbing == servingconfig.Enabled,
			Resources:             s.Logger.Resources,
			Spool:                 s.Logger.Spool,
		},
		QueueProxyAvailable:  isQueueProxyAvailable(ctx, cfg.Agent),
		QueueProxyCurrent:    knativeconfig.QueueProxyImage(ctx) == cfg.Agent.QueueProxyImage,
		QueueProxyConfigured: isQueueProxyConfigured(ctx, cfg.Agent),
		ServingLacksPodInfo:  config.LacksPodInfo(knativeconfig.Deployment(ctx)),
		Limits:               s.Limits,
		ClusterDefaults:      cfg.Agent,
		Settings:             *settings,
		SettingsURL:          fmt.Sprintf("http://%s/%s/%s", settingsHost, s.Namespace, s.Service),
		RootErr:              root.Err,
		Problems:             problems,
	}
}

// Settings returns the dynamic settings for the Service's agents, and any problems with the logger. The settings are
// nil if the logger is invalid, in which case running agents should keep their previous settings.
func (s LoggedService) Settings(cfg *config.Config) (*agentconfig.Settings, []loggerspec.Problem) {
	settings, problems := s.Logger.Resolve("logger", s.MetadataSource, cfg, s.Restrictions.Union(), s.Amendments)
	if settings == nil {
		return nil, problems
	}

	settings.Service = s.Service
	settings.InferenceService = s.InferenceService
	settings.Namespace = s.Namespace
	settings.Component = string(s.Component)
	if settings.MaxPayloadBytes == 0 && settings.Profile != agentconfig.ProfileKServe {
		settings.MaxPayloadBytes = s.SinkLimitBytes
	}

	switch {
	case s.Sink != nil:
		settings.Sink = *toAgentDestination(s.Sink)
	case s.SinkRefused:
		settings.Off = true
		settings.SinkRefused = true
	default:
		settings.Sink = agentconfig.Destination{URL: agentconfig.Unresolved}
	}
	if s.Logger.Delivery != nil {
		settings.Delivery.DeadLetterSink = toAgentDestination(s.DeadLetterSink)
	}
	return settings, problems
}

// Destinations returns the logger's unresolved sink and dead-letter sink. The sink defaults to the cluster's default
// sink, and the dead-letter sink may be nil. A ref without a namespace gets the Service's namespace.
func (s LoggedService) Destinations(loggerConfig *config.Logger) (sink, deadLetterSink *duckv1.Destination) {
	sink, deadLetterSink = s.configuredDestinations(loggerConfig)
	for _, destination := range []*duckv1.Destination{sink, deadLetterSink} {
		if isRefWithoutNamespace(destination) {
			destination.Ref.Namespace = s.Namespace
		}
	}
	return sink, deadLetterSink
}

// HasSinkRefWithoutNamespace reports whether the sink or the dead-letter sink is a ref without a namespace, and so
// resolves to a different object in each namespace.
func (s LoggedService) HasSinkRefWithoutNamespace(loggerConfig *config.Logger) bool {
	sink, deadLetterSink := s.configuredDestinations(loggerConfig)
	return isRefWithoutNamespace(sink) || isRefWithoutNamespace(deadLetterSink)
}

// configuredDestinations is like Destinations, but does not default the namespace of refs.
func (s LoggedService) configuredDestinations(loggerConfig *config.Logger) (sink, deadLetterSink *duckv1.Destination) {
	sink = s.Logger.Destination(loggerConfig).DeepCopy()
	if s.Logger.Delivery != nil {
		deadLetterSink = s.Logger.Delivery.DeadLetterSink.DeepCopy()
	}
	return sink, deadLetterSink
}

func isRefWithoutNamespace(destination *duckv1.Destination) bool {
	return destination != nil && destination.Ref != nil && destination.Ref.Namespace == ""
}

// tokenAudience returns the OIDC audience that a sink advertises, or "" if it has none. Without an audience, no token
// is mounted. If Knative Eventing's authentication is enabled later, the agent gets its token only with the next
// Revision, because the token requires a new volume.
func tokenAudience(address *duckv1.Addressable) string {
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
	return &agentconfig.Destination{URL: address.URL.String(), Audience: tokenAudience(address)}
}

// IsRestricted reports whether the logger, a binding or the cluster's configuration keeps any data in the pod. Unlike
// Settings, it also answers for an invalid logger.
func (s LoggedService) IsRestricted(cfg *config.Config) bool {
	return !s.Logger.Restrictions().Union(s.Restrictions.Union()).Union(cfg.Logger.Restrictions()).IsZero()
}

// ConfigRestrictions returns the restrictions in the ConfigMap config-logger.
func ConfigRestrictions(cfg *config.Config) selection.Restrictions {
	return selection.NewRestrictions("ConfigMap "+config.LoggerConfigName, cfg.Logger.Restrictions())
}
