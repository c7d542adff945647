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

// The controller and the webhook call resource.Default at startup. It panics if Knative's semantic conventions schema
// differs from the schema of the OpenTelemetry SDK version in go.mod.
func TestOpenTelemetrySchemaMatchesKnative(t *testing.T) {
	t.Setenv(system.NamespaceEnvKey, "sidenote-system")
	resource.Default("controller")
}

// Importing an injected informer registers it, and the process then waits for its cache to sync. That never happens in
// a cluster without the InferenceService CRD.
func TestNoInferenceServiceInformerDependency(t *testing.T) {
	const informerPackage = "injection/informers/serving/v1beta1"

	dependencies, err := exec.Command("go", "list", "-deps", ".").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	if strings.Contains(string(dependencies), informerPackage) {
		t.Errorf("got a dependency on %s, want none: the InferenceService CRD is optional", informerPackage)
	}
}
