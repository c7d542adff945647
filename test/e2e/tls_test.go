//go:build e2e && tls

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"strings"
	"testing"
)

// TestStrictTLS verifies delivery to a Broker that accepts only HTTPS and OIDC tokens for its own audience. It requires
// Knative Eventing with strict transport encryption and OIDC authentication, which hack/e2e-tls.sh sets up.
func TestStrictTLS(t *testing.T) {
	ns := newTestNamespace(t)
	ns.createBroker()
	ns.subscribe("all", "")

	model := ns.deployInferenceService(inferenceServiceOptions{name: "my-model", predictor: "logger: {}"})
	model.predictUntilReceived("all")

	sinkURL := nestedString(model.getObject(), "status", "logger", "sink", "url")
	if !strings.HasPrefix(sinkURL, "https://") {
		t.Errorf("got sink URL %q, want an https URL", sinkURL)
	}
}
