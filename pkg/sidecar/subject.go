/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sidecar

import (
	"context"

	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/network"
	"knative.dev/pkg/system"
	servingconfig "knative.dev/serving/pkg/apis/config"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/metadata"
)

// Subject is a Knative Service whose model is logged, and how.
type Subject struct {
	// Service is empty while a Knative Service with generateName is admitted. Its agents take the name from their pod.
	Namespace, Service string
	// ControllerService is the name of the Kubernetes Service that answers its agents.
	ControllerService string
	// InferenceService and Component name the model in its events.
	InferenceService string
	Component        v1beta1.ComponentType
	// Logger has its defaults.
	Logger *v1beta1.LoggerSpec
	// Metadata has the annotations and labels that the logger reads.
	Metadata metadata.Object
	// Sink and DeadLetterSink are where events go. Without a Sink none are sent.
	Sink, DeadLetterSink *duckv1.Addressable
	// Limits are those of the namespace.
	Limits NamespaceLimits
}

// DesiredAgent returns the agent of a new template. The context carries Serving's configuration.
func (s Subject) DesiredAgent(ctx context.Context, cluster *config.Config) *Agent {
	settings, problems := s.Settings(cluster)
	if settings == nil {
		settings = &agentconfig.Settings{Off: true}
	}
	return &Agent{
		Limits: s.Limits, HasQueueProxy: hasQueueProxy(ctx, cluster.Agent),
		ContainerOptions: ContainerOptions{
			Image: cluster.Agent.Image, MultiContainerProbing: servingconfig.FromContextOrDefaults(ctx).Features.MultiContainerProbing == servingconfig.Enabled,
			Audience: audienceOf(s.Sink), DeadLetterAudience: audienceOf(s.DeadLetterSink),
			Resources: s.Logger.Resources, Spool: s.Logger.Spool,
		},
		Config: cluster.Agent, Settings: *settings, Problems: problems,
		SettingsURL: "http://" + network.GetServiceHostname(s.ControllerService, system.Namespace()) + "/" + s.Namespace + "/" + s.Service,
	}
}

// Destinations returns the destinations that the logger names, or else the cluster. A ref gets the namespace
// of the Knative Service. DeadLetterSink may be nil.
func (s Subject) Destinations(cluster *config.Logger) (sink, deadLetterSink *duckv1.Destination) {
	switch {
	case s.Logger.Sink != nil:
		sink = s.Logger.Sink.DeepCopy()
	case s.Logger.URL != nil:
		sink = &duckv1.Destination{URI: s.Logger.URL}
	default:
		sink = cluster.DefaultSink.DeepCopy()
	}
	if s.Logger.Delivery != nil {
		deadLetterSink = s.Logger.Delivery.DeadLetterSink.DeepCopy()
	}
	for _, destination := range []*duckv1.Destination{sink, deadLetterSink} {
		if destination != nil && destination.Ref != nil && destination.Ref.Namespace == "" {
			destination.Ref.Namespace = s.Namespace
		}
	}
	return sink, deadLetterSink
}

// HasNamespaceLocalSinks reports whether a sink depends on the namespace of the Knative Service.
func (s Subject) HasNamespaceLocalSinks(cluster *config.Logger) bool {
	s.Namespace = ""
	sink, deadLetterSink := s.Destinations(cluster)
	isOwn := func(destination *duckv1.Destination) bool {
		return destination != nil && destination.Ref != nil && destination.Ref.Namespace == ""
	}
	return isOwn(sink) || isOwn(deadLetterSink)
}

// audienceOf returns the audience of the token that a receiver asks for, or "". A token needs a volume, so there is none in
// case that Eventing authenticates senders some day.
func audienceOf(address *duckv1.Addressable) string {
	if address == nil || address.Audience == nil {
		return ""
	}
	return *address.Audience
}

// Settings returns what the agents follow, or nil if they keep what they have, and what is wrong with the logger.
func (s Subject) Settings(cluster *config.Config) (*agentconfig.Settings, []loggerspec.Problem) {
	settings, problems := s.Logger.Resolve("logger", s.Metadata, cluster)
	if settings == nil {
		return nil, problems
	}
	settings.Service, settings.InferenceService, settings.Namespace, settings.Component = s.Service, s.InferenceService, s.Namespace, string(s.Component)
	if settings.Off = s.Sink == nil; !settings.Off {
		settings.Sink = *destinationOf(s.Sink)
	}
	if s.Logger.Delivery != nil {
		settings.Delivery.DeadLetterSink = destinationOf(s.DeadLetterSink)
	}
	return settings, problems
}

// destinationOf returns an address as an agent gets it, without certificates.
func destinationOf(address *duckv1.Addressable) *agentconfig.Destination {
	if address == nil {
		return nil
	}
	return &agentconfig.Destination{URL: address.URL.String(), Audience: audienceOf(address)}
}
