/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package settingsserver

import (
	"context"
	"time"

	duckv1 "knative.dev/pkg/apis/duck/v1"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/tracker"

	"github.com/sidenote-dev/sidenote/pkg/apis/config"
	"github.com/sidenote-dev/sidenote/pkg/apis/serving/v1beta1"
	"github.com/sidenote-dev/sidenote/pkg/inject/sidecar"
	"github.com/sidenote-dev/sidenote/pkg/inject/sinkresolver"
	"github.com/sidenote-dev/sidenote/pkg/settings/agentconfig"
)

// Builder resolves the sinks of a logger and builds its dynamic settings.
type Builder struct {
	sinkresolver.Resolver
	TrustBundles *TrustBundles
}

// NewBuilder returns a Builder without trust bundles. That is enough for reconcilers, which use the settings only to
// compute a status. The Builder registers the sinks that it resolves with sinkTracker.
func NewBuilder(ctx context.Context, sinkTracker tracker.Interface) *Builder {
	return &Builder{
		Resolver:     sinkresolver.New(ctx, sinkTracker),
		TrustBundles: new(TrustBundles),
	}
}

// Build returns the dynamic settings for a logged Service whose sinks have been resolved, and adds anything wrong with
// its logger to problems. Unlike the agent's arguments, the settings include CA certificates, which can be too large
// for a command line.
//
// If the logger is invalid, Build returns nil so that running agents keep their current settings. The exception is a
// logger with a restriction, for which Build returns settings that disable the agents.
func (b *Builder) Build(
	ctx context.Context, loggedService sidecar.LoggedService, clusterConfig *config.Config, problems v1beta1.Problems,
) (*agentconfig.Settings, error) {
	settings, loggerProblems := loggedService.Settings(clusterConfig)
	problems.AddLoggerProblems(loggerProblems)
	if settings == nil {
		if loggedService.IsRestricted(clusterConfig) {
			// Turn logging off, because the agents' current settings might still send what is now forbidden.
			return &agentconfig.Settings{Off: true, Payload: agentconfig.PayloadNone}, nil
		}
		return nil, nil
	}

	bundleCerts, err := b.TrustBundles.CACerts(ctx)
	if err != nil {
		return nil, err
	}
	settings.Sink.CACerts = sinkCACerts(loggedService.Sink, bundleCerts)
	if deadLetterSink := settings.Delivery.DeadLetterSink; deadLetterSink != nil {
		deadLetterSink.CACerts = sinkCACerts(loggedService.DeadLetterSink, bundleCerts)
	}
	return settings, nil
}

// RequeueIfUnresolved returns an error that requeues the key after a minute if a sink is unresolved, and nil otherwise.
// The tracker notifies a controller when a sink object appears, but not when its CRD does, for example because Knative
// Eventing is installed later.
func RequeueIfUnresolved(problems v1beta1.Problems) error {
	if problems.HasUnresolvedSink() {
		return controller.NewRequeueAfter(time.Minute)
	}
	return nil
}

// sinkCACerts returns the PEM certificates to trust for a sink: the trust bundles, followed by the sink's CACerts.
// It returns "" if the sink is nil or does not use HTTPS.
func sinkCACerts(sink *duckv1.Addressable, bundleCerts string) string {
	switch {
	case sink == nil || sink.URL.Scheme != "https":
		return ""
	case sink.CACerts != nil:
		return bundleCerts + *sink.CACerts
	default:
		return bundleCerts
	}
}
