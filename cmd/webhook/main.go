/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Command webhook validates InferenceServices, LoggerBindings, ClusterLoggerBindings and Sidenote's ConfigMaps, and
// injects the agent sidecar into Knative Services.
package main

import (
	"context"
	"time"

	"knative.dev/pkg/configmap"
	"knative.dev/pkg/controller"
	"knative.dev/pkg/injection/sharedmain"
	"knative.dev/pkg/logging"
	knativewebhook "knative.dev/pkg/webhook"
	"knative.dev/pkg/webhook/certificates"

	"github.com/sidenote-dev/sidenote/pkg/signals"
	"github.com/sidenote-dev/sidenote/pkg/webhook"
)

const (
	defaultPort = 8443
	// shutdownDelay is how long the API server may keep sending requests to a terminating pod.
	shutdownDelay = 10 * time.Second
)

func main() {
	webhook.RestrictSecretInformer()

	// Canceling the context stops the informers first and the server later, so requests in between would be admitted
	// from stale caches. A Knative Service could then miss its sidecar and need a second Revision to get it. Keep the
	// informers and the server running after the shutdown signal until another pod has taken over.
	ctx, cancel := context.WithCancel(context.Background())
	cancelAfterDelay := func() { time.AfterFunc(shutdownDelay, cancel) }
	context.AfterFunc(signals.NewContext(), cancelAfterDelay)

	ctx = knativewebhook.WithOptions(ctx, knativewebhook.Options{
		GracePeriod: time.Second,
		ServiceName: knativewebhook.NameFromEnv(),
		Port:        knativewebhook.PortFromEnv(defaultPort),
		SecretName:  webhook.SecretName,
	})
	// The webhook serves health probes on its own TLS port.
	ctx = sharedmain.WithHealthProbesDisabled(ctx)

	sharedmain.WebhookMainWithContext(ctx, "webhook",
		func(ctx context.Context, watcher configmap.Watcher) *controller.Impl {
			// sharedmain has no hook for its logger. It passes this one to the server after the constructors have run.
			logger := logging.FromContext(ctx)
			*logger = *webhook.WithoutPatches(logger)
			return certificates.NewController(ctx, watcher)
		},
		webhook.NewValidationController,
		webhook.NewConfigValidationController,
		webhook.NewInjectionController,
	)
}
