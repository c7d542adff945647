/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"os"
)

// Addresses inside the cluster's network namespace. The ranges are those for
// benchmarks (RFC 2544): nothing else of the namespace has an address, and
// nothing of the machine is reachable from it.
const (
	nodeAddress      = "198.18.0.1"
	nodePrefix       = "198.18.0.1/24"
	podRange         = "198.18.128.0/17"
	serviceRange     = "198.19.0.0/16"
	kubernetesIP     = "198.19.0.1"
	dnsIP            = "198.19.0.10"
	clusterDomain    = "cluster.local"
	nodeBridge       = "node0"
	apiPort          = 6443
	ingressPort      = 80
	innerIngressPort = 8081
)

// makeNetwork lets a node live in a new network namespace: a bridge without ports
// carries the node's address (not every kernel has dummy links) and the default
// route, without which the node has no address to be known by.
func makeNetwork() error {
	for _, arguments := range [][]string{
		{"ip", "link", "set", "lo", "up"},
		{"ip", "link", "add", nodeBridge, "type", "bridge"},
		{"ip", "address", "add", nodePrefix, "dev", nodeBridge},
		{"ip", "link", "set", nodeBridge, "up"},
		{"ip", "route", "add", "default", "dev", nodeBridge},
	} {
		if _, err := (command{arguments: arguments}).run(context.Background()); err != nil {
			return err
		}
	}
	return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o644)
}
