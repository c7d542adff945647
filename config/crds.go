/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package config gives programs the manifests that they must agree with.
package config

import _ "embed"

// The CustomResourceDefinitions of the bindings.
var (
	//go:embed 300-loggerbinding.yaml
	LoggerBindingCRD []byte
	//go:embed 300-clusterloggerbinding.yaml
	ClusterLoggerBindingCRD []byte
)
