/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package sinkresolver

import (
	"context"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"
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
)

var brokerKind = schema.GroupKind{Group: "eventing.knative.dev", Kind: "Broker"}

// brokerClassFunc returns the class of a Broker, or "" if ref names no Broker that can be read.
type brokerClassFunc func(ref *duckv1.KReference) string

// newBrokerClassFunc returns a brokerClassFunc that reads from the same source as a URIResolver made with ctx.
func newBrokerClassFunc(ctx context.Context) brokerClassFunc {
	return func(ref *duckv1.KReference) string {
		kind := schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind)
		if kind.GroupKind() != brokerKind {
			return ""
		}
		_, lister, err := addressable.Get(ctx).Get(ctx, kind.GroupVersion().WithResource("brokers"))
		if err != nil {
			return ""
		}
		broker, err := lister.ByNamespace(ref.Namespace).Get(ref.Name)
		if err != nil {
			return ""
		}
		object, err := meta.Accessor(broker)
		if err != nil {
			return ""
		}
		return object.GetAnnotations()[brokerClassKey]
	}
}

// ResolveSinkLimit sets the SinkLimitBytes of a loggedService whose Sink is set. The NATS Broker refuses an event above
// its server's limit, 1 MiB by default, with 500, which a sidecar cannot tell from an outage.
func (s Resolver) ResolveSinkLimit(loggedService *sidecar.LoggedService, loggerConfig *config.Logger) {
	sink, _ := loggedService.Destinations(loggerConfig)
	if loggedService.Sink != nil && sink.Ref != nil && s.brokerClass(sink.Ref) == natsBrokerClass {
		loggedService.SinkLimitBytes = agentconfig.FallbackPayloadBytes
	}
}
