/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package kafka tests the agent behind a relay that behaves like Knative's Kafka Broker. The relay, in the directory
// of that name, is built on the Broker's libraries and a real Kafka.
//
// Run the tests with make kafka. They need JDK 25 and Maven.
package kafka
