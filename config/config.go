/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package config embeds Sidenote's CustomResourceDefinitions, for programs that validate manifests without a cluster.
package config

import _ "embed"

// The CustomResourceDefinitions, as YAML.
var (
	//go:embed 300-inferenceservice.yaml
	InferenceService []byte
	//go:embed 300-loggerbinding.yaml
	LoggerBinding []byte
)
