/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package sinkresolver finds the addresses of a logger's sinks, and applies the cluster's restrictions to them.
package sinkresolver

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"knative.dev/pkg/apis"
	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/injection/clients/dynamicclient"
	"knative.dev/pkg/resolver"
	"knative.dev/pkg/tracker"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/internal/fixable"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
	"github.com/sidenote-dev/sidenote/pkg/settings/loggerspec"
)

// Resolver resolves sinks.
type Resolver struct {
	uriResolver  *resolver.URIResolver
	externalName externalNameFunc
	hasSizeLimit sizeLimitFunc
}

// New returns a Resolver that reads from informers. It registers the sinks that it resolves with sinkTracker.
func New(ctx context.Context, sinkTracker tracker.Interface) Resolver {
	hasSizeLimit := newSizeLimitFunc(ctx, dynamicclient.Get)
	return Resolver{resolver.NewURIResolverFromTracker(ctx, sinkTracker), newExternalNameFunc(ctx), hasSizeLimit}
}

// ResolveSinks sets the Sink and DeadLetterSink of loggedService to the addresses of the logger's destinations, and
// adds any failure to problems. A sink that cannot be resolved at the moment keeps its previous address.
//
// The sinks are tracked on behalf of parent, so its controller is notified when they change. isSinkLoop reports whether
// a URL points back at the logged Service.
func (s Resolver) ResolveSinks(
	ctx context.Context,
	parent any,
	loggedService *sidecar.LoggedService,
	isSinkLoop func(*apis.URL) bool,
	loggerConfig *config.Logger,
	problems v1beta1.Problems,
) {
	r := sinkResolver{
		Resolver:     s,
		parent:       parent,
		namespace:    loggedService.Namespace,
		isSinkLoop:   isSinkLoop,
		loggerConfig: loggerConfig,
		problems:     problems,
	}
	if !loggedService.Amendments.IsLoggerClusterScoped {
		r.loggerNamespace = loggedService.Namespace
	}
	destination, deadLetterDestination := loggedService.Destinations(loggerConfig)

	sink := sinkTarget{
		role:          "the sink",
		destination:   *destination,
		lastAddress:   loggedService.Sink,
		conditionType: v1beta1.SinkResolved,
	}
	if loggedService.Logger.Sink == nil && loggedService.Logger.URL == nil {
		sink.role = "the cluster's default sink"
		sink.isClusterDefault = true
	}
	loggedService.Sink, loggedService.SinkRefused = r.resolve(ctx, sink)
	s.ResolveSinkLimit(loggedService, loggerConfig)

	if deadLetterDestination == nil {
		loggedService.DeadLetterSink = nil
		return
	}
	loggedService.DeadLetterSink, _ = r.resolve(ctx, sinkTarget{
		role:          "the dead letter sink",
		destination:   *deadLetterDestination,
		lastAddress:   loggedService.DeadLetterSink,
		conditionType: v1beta1.LoggerValid,
	})
}

// sinkTarget is a sink or dead letter sink to be resolved.
type sinkTarget struct {
	// role starts every message about the sink, for example "the dead letter sink".
	role        string
	destination duckv1.Destination
	// lastAddress is the last known address, or nil.
	lastAddress *duckv1.Addressable
	// isClusterDefault exempts the sink from the cluster's restrictions on sinks.
	isClusterDefault bool
	// conditionType is the condition that reports problems with the sink.
	conditionType apis.ConditionType
}

// description names the sink in messages, for example "the sink (Broker models/default)".
func (t sinkTarget) description() string {
	ref := t.destination.Ref
	if ref == nil {
		return t.role
	}
	return fmt.Sprintf("%s (%s %s/%s)", t.role, ref.Kind, ref.Namespace, ref.Name)
}

// sinkResolver resolves the sinks of one logged Service. See Resolver.ResolveSinks for its fields.
type sinkResolver struct {
	Resolver
	parent       any
	namespace    string
	isSinkLoop   func(*apis.URL) bool
	loggerConfig *config.Logger
	problems     v1beta1.Problems
	// loggerNamespace is empty for a ClusterLoggerBinding, and otherwise equals namespace.
	loggerNamespace string
}

// resolve returns the address of a sink. Without a usable address, it returns the last known one, which may be nil.
// If the sink must not receive events, the address is nil and isRefused is true.
func (r *sinkResolver) resolve(ctx context.Context, sink sinkTarget) (address *duckv1.Addressable, isRefused bool) {
	address, isRefused = r.findAddress(ctx, sink)
	// Warn about a query string, which may hold a secret. A URL with a password has already been rejected.
	if address != nil && address.URL != nil && address.URL.RawQuery != "" {
		r.problems.Add(v1beta1.SinkShareable, "QueryString",
			fixable.Errorf("%s has a query string in its URL, which anyone can read in the model's pods", sink.description()).
				WithRemedy("if it holds a secret, revoke that and authenticate with OIDC instead"))
	}
	return address, isRefused
}

func (r *sinkResolver) findAddress(ctx context.Context, sink sinkTarget) (address *duckv1.Addressable, isRefused bool) {
	if !r.checkDestination(sink) {
		return nil, true
	}

	address, err := r.uriResolver.AddressableFromDestinationV1(ctx, sink.destination, r.parent)
	var violation *config.SinkViolation
	if err == nil {
		violation, err = r.checkAliases(ctx, sink)
	}
	if violation != nil {
		r.addViolation(sink, violation)
		return nil, true
	}
	if err != nil || address == nil {
		r.addProblem(sink, v1beta1.ReasonNotResolved,
			fixable.Errorf("could not be resolved (%w)", err).WithRemedy("create it or specify a different sink"))
		return sink.lastAddress, false
	}
	if !r.staysWithinRef(ctx, sink, address.URL) {
		r.addProblem(sink, v1beta1.ReasonSinkNotAllowed,
			fixable.Errorf("is not allowed and receives no events: its uri leaves the address of its ref").
				WithRemedy("remove uri, or set it to a path below that address"))
		return nil, true
	}
	if r.isSinkLoop(address.URL) {
		r.problems.Add(sink.conditionType, "SinkIsSelf", v1beta1.SinkLoopError(sink.description()))
		return nil, true
	}
	if err := validateAddress(address); err != nil {
		r.addProblem(sink, "SinkUnusable", fmt.Errorf("resolved to an invalid address: %w", err))
		return sink.lastAddress, false
	}

	address = address.DeepCopy()
	address.Audience = r.permittedAudience(sink, address.Audience)
	return address, false
}

// staysWithinRef reports whether url, the resolved address of a sink, has the host and port of the sink's ref and lies
// at or below its path. The restrictions on sinks judge the ref, and the token is for that object alone. The path
// matters because Brokers share one host. A sink that does not have both a ref and a uri passes.
func (r *sinkResolver) staysWithinRef(ctx context.Context, sink sinkTarget, url *apis.URL) bool {
	destination := sink.destination
	if destination.Ref == nil || destination.URI == nil || sink.isClusterDefault {
		return true
	}
	destination.URI = nil
	base, err := r.uriResolver.URIFromDestinationV1(ctx, destination, r.parent)
	if err != nil {
		return false // The object has just lost its address, which triggers another attempt.
	}

	basePath := strings.TrimSuffix(base.URL().EscapedPath(), "/")
	isBelow := strings.HasPrefix(url.URL().EscapedPath()+"/", basePath+"/")
	// Resolving a URL leaves escaped dot segments, which a server may follow.
	hasParentSegment := slices.Contains(strings.Split(url.Path, "/"), "..")
	return url.Host == base.Host && isBelow && !hasParentSegment
}

// checkDestination reports whether a sink may be resolved. If not, it records the reason as a problem.
func (r *sinkResolver) checkDestination(sink sinkTarget) bool {
	violation := r.loggerConfig.CheckSink(sink.destination, r.loggerNamespace)
	if violation != nil && !sink.isClusterDefault {
		r.addViolation(sink, violation)
		return false
	}

	// Resolving a reference starts an informer that lists every object of its kind, so check the kind first.
	if err := v1beta1.ValidateAddressable(sink.destination.Ref); err != nil {
		r.addProblem(sink, "SinkNotAddressable", fmt.Errorf("is invalid: %w", err))
		return false
	}

	if err := loggerspec.ValidateURL(sink.destination.URI.String()); err != nil {
		r.addProblem(sink, "SinkUnusable", fmt.Errorf("has an invalid URL: %w", err))
		return false
	}
	return true
}

// permittedAudience returns the OIDC audience of a sink if agents may request a token for it, and nil otherwise.
func (r *sinkResolver) permittedAudience(sink sinkTarget, audience *string) *string {
	if audience == nil || v1beta1.PermitsAudience(sink.destination, *audience, r.loggerConfig.AllowedAudiences) {
		return audience
	}
	if *audience != "" {
		r.addProblem(sink, "AudienceRefused",
			fixable.Errorf("requests a token for audience %q, which is not its own: events are sent without a token, "+
				"and a sink that requires one responds with 401", *audience).
				WithRemedy("correct the audience or add it to allowed-audiences in ConfigMap %s", config.LoggerConfigName))
	}
	return nil
}

func (r *sinkResolver) addViolation(sink sinkTarget, violation *config.SinkViolation) {
	r.addProblem(sink, v1beta1.ReasonSinkNotAllowed,
		fixable.Errorf("is not allowed and receives no events: %s", violation.Message).WithRemedy("%s", violation.Remedy))
}

// addProblem records a problem whose message starts with the description of the sink.
func (r *sinkResolver) addProblem(sink sinkTarget, reason string, predicate error) {
	r.problems.Add(sink.conditionType, reason, fmt.Errorf("%s %w", sink.description(), predicate))
}

// validateAddress returns an error if an agent could not use the address.
func validateAddress(address *duckv1.Addressable) error {
	if err := loggerspec.ValidateURL(address.URL.String()); err != nil {
		return err
	}
	if _, err := agentconfig.ParseURL(address.URL.String()); err != nil {
		return err
	}
	if address.CACerts != nil && !x509.NewCertPool().AppendCertsFromPEM([]byte(*address.CACerts)) {
		return errors.New("CACerts must contain a PEM-encoded certificate")
	}
	return nil
}
