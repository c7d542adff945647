/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"context"
	"fmt"

	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/network"
	"knative.dev/pkg/system"
	servingconfig "knative.dev/serving/pkg/apis/config"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/inject/binding/selection"
	"github.com/sidenote-dev/sidenote/pkg/inject/knativeconfig"
	"github.com/sidenote-dev/sidenote/pkg/inject/settingsroot"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// LoggedService is a Knative Service whose traffic is logged, together with its logging configuration. It is either
// selected by a binding or a component of an InferenceService.
type LoggedService struct {
	selection.Model
	// SettingsService is the name of the Kubernetes Service, in Sidenote's namespace, of the settings server that the
	// agents poll.
	SettingsService string
	// Limits are the LimitRanges and ResourceQuotas of the namespace.
	Limits NamespaceLimits
}

// DesiredAgent returns the agent to inject into a new template of the Service. If the logger is invalid, the agent
// starts with logging turned off. ctx must carry Knative Serving's configuration and the root key of the settings.
func (s LoggedService) DesiredAgent(ctx context.Context, cfg *config.Config) *Agent {
	settings, problems := s.Settings(cfg)
	if settings == nil {
		settings = &agentconfig.Settings{Off: true}
	}

	s.Limits.QueueProxy = knativeconfig.QueueProxyResources(ctx)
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
			Audience:              selection.TokenAudience(s.Sink),
			DeadLetterAudience:    selection.TokenAudience(s.DeadLetterSink),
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
	return s.Logger.Destination(loggerConfig).DeepCopy(), s.Logger.DeadLetterSink().DeepCopy()
}

func isRefWithoutNamespace(destination *duckv1.Destination) bool {
	return destination != nil && destination.Ref != nil && destination.Ref.Namespace == ""
}

// ConfigRestrictions returns the restrictions in the ConfigMap config-logger.
func ConfigRestrictions(cfg *config.Config) selection.Restrictions {
	return selection.NewRestrictions("ConfigMap "+config.LoggerConfigName, cfg.Logger.Restrictions())
}
