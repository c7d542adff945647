/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Command webhook admits InferenceServices, LoggerBindings and Sidenote's
// ConfigMaps, and adds the agent to Knative Services.
package main

import (
	"context"
	"time"

	"knative.dev/pkg/injection/sharedmain"
	"knative.dev/pkg/signals"
	knativewebhook "knative.dev/pkg/webhook"
	"knative.dev/pkg/webhook/certificates"

	"github.com/sidenote-dev/sidenote/pkg/webhook"
)

// replacedWithin is how long the API server may go on asking a pod that ends.
const replacedWithin = 10 * time.Second

func main() {
	webhook.FollowOneSecret()
	// The end of the context stops the caches from which Admit answers, and the server only after that. So both go on
	// until another pod has taken over. Otherwise a Knative Service would get its agent with a second Revision.
	ctx, end := context.WithCancel(context.Background())
	context.AfterFunc(signals.NewContext(), func() { time.AfterFunc(replacedWithin, end) })
	ctx = knativewebhook.WithOptions(ctx, knativewebhook.Options{
		GracePeriod: time.Second,
		ServiceName: knativewebhook.NameFromEnv(),
		Port:        knativewebhook.PortFromEnv(8443),
		SecretName:  webhook.SecretName,
	})
	// The webhook responds to probes on its own port, by TLS.
	ctx = sharedmain.WithHealthProbesDisabled(ctx)
	sharedmain.WebhookMainWithContext(ctx, "webhook",
		certificates.NewController,
		webhook.NewValidationController,
		webhook.NewConfigValidationController,
		webhook.NewServicesController,
	)
}
