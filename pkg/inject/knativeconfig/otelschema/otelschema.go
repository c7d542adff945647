/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package otelschema works around an OpenTelemetry schema URL conflict in Knative's sharedmain. Import it for its side
// effect.
//
// At startup, sharedmain merges its own OpenTelemetry resource with the SDK's default resource, and exits if their
// schema URLs differ. Knative uses the schema of OpenTelemetry 1.44, but that release has a known vulnerability, so
// go.mod requires a newer one. This package removes the schema URL from the default resource, which then merges with
// any other.
package otelschema

import "go.opentelemetry.io/otel/sdk/resource"

func init() {
	*resource.Default() = *resource.NewSchemaless(resource.Default().Attributes()...)
}
