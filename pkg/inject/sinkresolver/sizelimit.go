/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sinkresolver

import (
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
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
	// A Broker of channelBrokerClass describes its channel in these annotations of its status.
	channelBrokerClass = "MTChannelBasedBroker"
	channelKindKey     = "knative.dev/channelKind"
	channelNameKey     = "knative.dev/channelName"

	messagingGroup = "messaging.knative.dev"
)

var (
	brokerKind = schema.GroupKind{Group: "eventing.knative.dev", Kind: "Broker"}
	// A generic Channel delegates to a channel of another kind.
	genericChannelKind = schema.GroupKind{Group: messagingGroup, Kind: "Channel"}
	genericChannels    = schema.GroupVersionResource{Group: messagingGroup, Version: "v1", Resource: "channels"}
	natsChannelKinds   = []string{"NatsJetStreamChannel", "NatssChannel"}
)

// sizeLimitFunc reports whether a sink is known to refuse an event above 1 MiB with 500, as NATS does by default. A
// KafkaChannel answers 503, but a Broker on it turns that into 500.
type sizeLimitFunc func(ref *duckv1.KReference) bool

// newSizeLimitFunc returns a sizeLimitFunc that reads from the same source as a URIResolver made with ctx. That source
// has only the address of a status, so each version of a Channel or a channel-based Broker is read once from the API
// server.
func newSizeLimitFunc(ctx context.Context, client func(context.Context) dynamic.Interface) sizeLimitFunc {
	type channel struct{ sinkVersion, kind string }
	channels := cache.NewExpiring()
	return func(ref *duckv1.KReference) bool {
		kind := schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind)
		isBroker := kind.GroupKind() == brokerKind
		if !isBroker && kind.GroupKind() != genericChannelKind {
			return kind.Group == messagingGroup && slices.Contains(natsChannelKinds, kind.Kind)
		}
		resource, _ := meta.UnsafeGuessKindToResource(kind)
		_, lister, err := addressable.Get(ctx).Get(ctx, resource)
		if err != nil {
			return false
		}
		object, err := lister.ByNamespace(ref.Namespace).Get(ref.Name)
		sink, isObject := object.(metav1.Object)
		if err != nil || !isObject {
			return false
		}
		if class := sink.GetAnnotations()[brokerClassKey]; isBroker && class != channelBrokerClass {
			return class == natsBrokerClass
		}

		cached, _ := channels.Get(sink.GetUID())
		known, _ := cached.(channel)
		if version := sink.GetResourceVersion(); known.sinkVersion != version {
			ctx, cancel := context.WithTimeout(ctx, getTimeout)
			defer cancel()
			// After an error, the last known kind stays, and the next call reads again.
			if channelKind, err := readChannelKind(ctx, client(ctx), resource, ref.Namespace, ref.Name); err == nil {
				known = channel{version, channelKind}
			}
		}
		channels.Set(sink.GetUID(), known, cacheTTL)
		return slices.Contains(natsChannelKinds, known.kind) || (isBroker && known.kind == "KafkaChannel")
	}
}

// readChannelKind returns the kind of the channel that implements a generic Channel or a channel-based Broker. It is
// empty until that channel exists.
func readChannelKind(
	ctx context.Context, client dynamic.Interface, resource schema.GroupVersionResource, namespace, name string,
) (string, error) {
	sink, err := client.Resource(resource).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return "", fmt.Errorf("get %s %s/%s: %w", resource.Resource, namespace, name, err)
	}
	if resource.Group == messagingGroup {
		kind, _, err := unstructured.NestedString(sink.Object, "status", "channel", "kind")
		return kind, err
	}
	annotations, _, err := unstructured.NestedStringMap(sink.Object, "status", "annotations")
	if annotations[channelKindKey] == genericChannelKind.Kind {
		return readChannelKind(ctx, client, genericChannels, namespace, annotations[channelNameKey])
	}
	return annotations[channelKindKey], err
}

// ResolveSinkLimit sets the SinkLimitBytes of a loggedService whose Sink is set, if a sidecar could not tell the sink's
// refusal of a size from an outage.
func (s Resolver) ResolveSinkLimit(loggedService *sidecar.LoggedService, loggerConfig *config.Logger) {
	sink, _ := loggedService.Destinations(loggerConfig)
	if loggedService.Sink != nil && sink.Ref != nil && s.hasSizeLimit(sink.Ref) {
		loggedService.SinkLimitBytes = agentconfig.FallbackPayloadBytes
	}
}
