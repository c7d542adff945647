//go:build e2e

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package e2e

import (
	"strings"
	"testing"
)

// The pages do not run in parallel with other tests: their steps get one attempt, which a busy webhook could fail.

func TestLoggerBindingPage(t *testing.T) {
	runPage(t, knativePage+"#log-a-knative-service")
}

func TestInferenceServicePage(t *testing.T) {
	runPage(t, knativePage+"#deploy-an-inferenceservice", verifyModel(t, "my-model/predictor", "opt-in")...)
}

// TestQueueProxyPage changes cluster-wide configuration, so it must not run in parallel.
func TestQueueProxyPage(t *testing.T) {
	cluster := &testNamespace{t: t}
	cluster.preserveConfig(servingNamespace, "config-features", "queueproxy.mount-podinfo")
	cluster.preserveConfig(servingNamespace, "config-deployment", "queue-sidecar-image")

	namespace := runPage(t, knativePage+"#log-from-queue-proxy")

	images := cluster.kubectlIn(namespace, "get", "ksvc/my-model",
		"--output=jsonpath={.spec.template.spec.containers[*].image}")
	if len(strings.Fields(images)) != 1 {
		t.Errorf("got the images %s, want only the model's", images)
	}
}
