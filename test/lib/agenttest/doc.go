/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package agenttest provides fixtures for testing the agent: fake models, a sink that decodes CloudEvents the way
// Knative's receivers do, launchers for the agent, and polling helpers.
//
// All servers listen on loopback and shut down when the test finishes. The package imports nothing from pkg/agent,
// so the internal tests of those packages can use it without an import cycle.
package agenttest
