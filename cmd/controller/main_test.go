/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"os/exec"
	"strings"
	"testing"

	"knative.dev/pkg/observability/resource"
	"knative.dev/pkg/system"
)

// TestKnativeAndOpenTelemetryAgree calls a function of Knative that panics if
// its schema is not that of the OpenTelemetry SDK in go.mod. Controller and webhook
// call it when they start.
func TestKnativeAndOpenTelemetryAgree(t *testing.T) {
	t.Setenv(system.NamespaceEnvKey, "sidenote-system")
	resource.Default("controller")
}

// TestNoInferenceServicesAreNeeded: a controller that imports an informer waits for its kind before it starts.
func TestNoInferenceServicesAreNeeded(t *testing.T) {
	imported, err := exec.Command("go", "list", "-deps", ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(imported), "injection/informers/serving/v1beta1") {
		t.Error("the controller imports the informer of InferenceServices, which a cluster may lack")
	}
}
