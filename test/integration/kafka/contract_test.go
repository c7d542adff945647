//go:build kafka

/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package kafka

import (
	"testing"

	"github.com/sidenote-dev/sidenote/test/conformance"
)

// TestContract runs the conformance suite of the event contract through Kafka.
func TestContract(t *testing.T) {
	conformance.NewLocal(t, routeThroughKafka).RunSteps(t)
}

// TestRoundTrip checks that random values and bodies pass through Kafka intact.
func TestRoundTrip(t *testing.T) {
	conformance.NewLocal(t, routeThroughKafka).RunRoundTrip(t)
}
