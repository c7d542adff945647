/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"fmt"
	"os"
)

// Addresses in the node's network namespace, from the range reserved for benchmarking (RFC 2544).
// They cannot conflict: the namespace has no other addresses and no route to the host.
const (
	nodeIP              = "198.18.0.1"
	nodeCIDR            = "198.18.0.1/24"
	podCIDR             = "198.18.128.0/17"
	serviceCIDR         = "198.19.0.0/16"
	kubernetesServiceIP = "198.19.0.1"
	dnsServiceIP        = "198.19.0.10"
	clusterDomain       = "cluster.local"
	nodeBridge          = "node0"
	apiServerPort       = 6443
	ingressPort         = 80
	internalIngressPort = 8081
)

func loopbackAddress(port int) string {
	return fmt.Sprintf("127.0.0.1:%d", port)
}

// setUpNetwork configures the node's new network namespace. The node IP is assigned to a bridge
// without ports, because not every kernel supports dummy interfaces. The default route is required
// for detecting the node's address.
func setUpNetwork() error {
	ipCommands := []command{
		{args: []string{"ip", "link", "set", "lo", "up"}},
		{args: []string{"ip", "link", "add", nodeBridge, "type", "bridge"}},
		{args: []string{"ip", "address", "add", nodeCIDR, "dev", nodeBridge}},
		{args: []string{"ip", "link", "set", nodeBridge, "up"}},
		{args: []string{"ip", "route", "add", "default", "dev", nodeBridge}},
	}
	for _, cmd := range ipCommands {
		if err := cmd.run(context.Background()); err != nil {
			return err
		}
	}
	return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o644)
}
