/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package schema lets the programs that Knative's sharedmain starts run with the OpenTelemetry of go.mod.
package schema

import "go.opentelemetry.io/otel/sdk/resource"

// Knative merges its resource with the default one of OpenTelemetry when a process starts, and ends it if their
// schemas differ. That of Knative is from OpenTelemetry 1.44, which has a known vulnerability. Without a schema, the
// default one merges with any.
func init() {
	*resource.Default() = *resource.NewSchemaless(resource.Default().Attributes()...)
}
