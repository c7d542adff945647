/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sinkresolver

import (
	"context"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/client-go/dynamic"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/client/injection/ducks/duck/v1/addressable"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

const (
	brokerClassKey = "eventing.knative.dev/broker.class"
	// natsBrokerClass is BrokerClassName in pkg/broker/constants of knative.dev/eventing-natss.
	natsBrokerClass = "NatsJetStreamBroker"
	// A Broker of channelBrokerClass names its channel in the annotation channelKindKey of its status.
	channelBrokerClass = "MTChannelBasedBroker"
	channelKindKey     = "knative.dev/channelKind"
)

var (
	brokerKind       = schema.GroupKind{Group: "eventing.knative.dev", Kind: "Broker"}
	natsChannelKinds = []string{"NatsJetStreamChannel", "NatssChannel"}
)

// sizeLimitFunc reports whether a sink is known to refuse an event above 1 MiB with 500, as NATS does by default. A
// KafkaChannel answers 503, but a Broker on it turns that into 500.
type sizeLimitFunc func(ref *duckv1.KReference) bool

// newSizeLimitFunc returns a sizeLimitFunc that reads from the same source as a URIResolver made with ctx. That source
// lacks the annotations of the status, so each version of a channel-based Broker is read once from the API server.
func newSizeLimitFunc(ctx context.Context, client func(context.Context) dynamic.Interface) sizeLimitFunc {
	type channel struct{ brokerVersion, kind string }
	channels := cache.NewExpiring()
	return func(ref *duckv1.KReference) bool {
		kind := schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind)
		if kind.GroupKind() != brokerKind {
			return kind.Group == "messaging.knative.dev" && slices.Contains(natsChannelKinds, kind.Kind)
		}
		brokers := kind.GroupVersion().WithResource("brokers")
		_, lister, err := addressable.Get(ctx).Get(ctx, brokers)
		if err != nil {
			return false
		}
		object, err := lister.ByNamespace(ref.Namespace).Get(ref.Name)
		broker, isObject := object.(metav1.Object)
		if err != nil || !isObject {
			return false
		}
		if class := broker.GetAnnotations()[brokerClassKey]; class != channelBrokerClass {
			return class == natsBrokerClass
		}

		cached, _ := channels.Get(broker.GetUID())
		known, _ := cached.(channel)
		if version := broker.GetResourceVersion(); known.brokerVersion != version {
			ctx, cancel := context.WithTimeout(ctx, getTimeout)
			defer cancel()
			// After an error, the last known kind stays, and the next call reads again.
			var full duckv1.KResource
			if get(ctx, client(ctx).Resource(brokers).Namespace(ref.Namespace), ref.Name, &full) == nil {
				known = channel{version, full.Status.Annotations[channelKindKey]}
			}
		}
		channels.Set(broker.GetUID(), known, cacheTTL)
		return known.kind == "KafkaChannel" || slices.Contains(natsChannelKinds, known.kind)
	}
}

// ResolveSinkLimit sets the SinkLimitBytes of a loggedService whose Sink is set, if a sidecar could not tell the sink's
// refusal of a size from an outage.
func (s Resolver) ResolveSinkLimit(loggedService *sidecar.LoggedService, loggerConfig *config.Logger) {
	sink, _ := loggedService.Destinations(loggerConfig)
	if loggedService.Sink != nil && sink.Ref != nil && s.hasSizeLimit(sink.Ref) {
		loggedService.SinkLimitBytes = agentconfig.FallbackPayloadBytes
	}
}
