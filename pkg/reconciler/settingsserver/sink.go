/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package settingsserver

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/resolver"
	"knative.dev/pkg/tracker"

	"github.com/sidenote-dev/sidenote/pkg/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/loggerspec"
	"github.com/sidenote-dev/sidenote/pkg/sidecar"
)

// ResolveSinks sets the addresses of a subject's sinks, and says what is wrong with them. A sink that can't be resolved
// now keeps the address that the subject has. The controller of the parent is woken when one changes. IsSelf reports
// whether a URL leads back to the service whose events are sent.
func (d *Builder) ResolveSinks(ctx context.Context, parent any, subject *sidecar.Subject, isSelf func(*apis.URL) bool, cluster *config.Logger, problems v1beta1.Problems) {
	destination, deadLetters := subject.Destinations(cluster)
	sink := sink{Builder: d, who: "the sink", isSelf: isSelf, cluster: cluster, namespace: subject.Namespace, condition: v1beta1.SinkResolved, problems: problems}
	if subject.Logger.Sink == nil && subject.Logger.URL == nil {
		sink.who, sink.isDefault = "the cluster's default sink", true
	}
	subject.Sink = sink.resolve(ctx, parent, *destination, subject.Sink)
	if deadLetters == nil {
		subject.DeadLetterSink = nil
		return
	}
	sink.who, sink.isDefault, sink.condition = "the dead letter sink", false, v1beta1.LoggerValid
	subject.DeadLetterSink = sink.resolve(ctx, parent, *deadLetters, subject.DeadLetterSink)
}

// RequeueIfUnresolved has a reconciler look again at a sink that has no address, or returns nil. A tracked object wakes the
// controller when it appears. The kind of the object doesn't, when Eventing is installed later.
func RequeueIfUnresolved(problems v1beta1.Problems) error {
	if problems.AreTransient() {
		return controller.NewRequeueAfter(time.Minute)
	}
	return nil
}

// sink is one destination on its way to an address.
type sink struct {
	*Builder
	who       string
	isDefault bool
	isSelf    func(*apis.URL) bool
	cluster   *config.Logger
	namespace string
	condition apis.ConditionType
	problems  v1beta1.Problems
}

func (s *sink) say(reason, format string, args ...any) {
	s.problems.Add(s.condition, reason, s.who+" "+fmt.Sprintf(format, args...))
}

// resolve returns the address of a destination, or the last one if it can't be resolved now.
func (s *sink) resolve(ctx context.Context, parent any, destination duckv1.Destination, last *duckv1.Addressable) *duckv1.Addressable {
	if ref := destination.Ref; ref != nil {
		s.who += fmt.Sprintf(", %s %s/%s,", ref.Kind, ref.Namespace, ref.Name)
	}
	if refusal := s.cluster.CheckSink(destination, s.namespace); refusal != nil && !s.isDefault {
		s.say("SinkNotAllowed", "gets no event: %s; %s", refusal.Message, refusal.Remedy)
		return nil
	}
	// To resolve an object of a kind lists all objects of that kind.
	if err := v1beta1.ValidateAddressable(destination.Ref); err != nil {
		s.say("SinkNotAddressable", "can't be a sink: %v", err)
		return nil
	}
	if err := loggerspec.ValidateURL(destination.URI.String()); err != nil {
		s.say("SinkUnusable", "has a URL that the agent can't use: %v", err)
		return nil
	}
	address, err := s.Resolver.AddressableFromDestinationV1(ctx, destination, parent)
	if err != nil || address == nil {
		s.say(v1beta1.ReasonNotResolved, "has no address: create it, or name another (%v)", err)
		return last
	}
	if s.isSelf(address.URL) {
		s.say("SinkIsSelf", v1beta1.SinkLoopMessage)
		return nil
	}
	if err := unusable(address); err != nil {
		s.say("SinkUnusable", "has an address that the agent can't use: %v", err)
		return last
	}
	address = address.DeepCopy()
	if audience := address.Audience; audience != nil && !v1beta1.PermitsAudience(destination, *audience, s.cluster.AllowedAudiences) {
		address.Audience = nil
		if *audience != "" {
			s.say("AudienceRefused", "asks for a token for the audience %q, which is not its own: events go out without a token, and a sink that requires one responds with 401; "+
				"correct the audience, or add it to allowed-audiences of the ConfigMap %s", *audience, config.LoggerConfigName)
		}
	}
	return address
}

// unusable says why an agent couldn't use an address.
func unusable(address *duckv1.Addressable) error {
	if err := loggerspec.ValidateURL(address.URL.String()); err != nil {
		return err
	}
	if _, err := agentconfig.ParseURL(address.URL.String()); err != nil {
		return err
	}
	if certificates := address.CACerts; certificates != nil && !x509.NewCertPool().AppendCertsFromPEM([]byte(*certificates)) {
		return errors.New("its CACerts contain no certificate in PEM")
	}
	return nil
}

// Settings returns what running agents follow, with the certificates that arguments have no room for, or nil if
// they keep their last settings. It says what is wrong with the logger.
func (d *Builder) Settings(ctx context.Context, subject sidecar.Subject, cluster *config.Config, problems v1beta1.Problems) (*agentconfig.Settings, error) {
	settings, found := subject.Settings(cluster)
	problems.AddResolved("", found)
	if settings == nil {
		if cluster.Logger.Payload != agentconfig.PayloadNone && subject.Logger.Payload != agentconfig.PayloadNone {
			return nil, nil
		}
		// Their last settings may send bodies.
		return &agentconfig.Settings{Off: true, Payload: agentconfig.PayloadNone}, nil
	}
	authorities, err := d.Trust.CACerts(ctx)
	if err != nil {
		return nil, err
	}
	settings.Sink.CACerts = certificatesFor(subject.Sink, authorities)
	if letters := settings.Delivery.DeadLetterSink; letters != nil {
		letters.CACerts = certificatesFor(subject.DeadLetterSink, authorities)
	}
	return settings, nil
}

func certificatesFor(address *duckv1.Addressable, authorities string) string {
	switch {
	case address == nil || address.URL.Scheme != "https":
		return ""
	case address.CACerts != nil:
		return authorities + *address.CACerts
	default:
		return authorities
	}
}

// Builder finds what a document says of its sinks.
type Builder struct {
	Resolver *resolver.URIResolver
	Trust    *TrustBundles
}

// NewStatusBuilder returns Documents for a status, which has no certificates.
func NewStatusBuilder(ctx context.Context, sinks tracker.Interface) *Builder {
	return &Builder{Resolver: resolver.NewURIResolverFromTracker(ctx, sinks), Trust: new(TrustBundles)}
}
