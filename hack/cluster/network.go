/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"context"
	"fmt"
	"os"
	"slices"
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

// policyQueue is the number of the netfilter queue whose packets kube-network-policies accepts or drops.
const policyQueue = "100"

func loopbackAddress(port int) string {
	return fmt.Sprintf("127.0.0.1:%d", port)
}

// setUpNetwork configures the node's new network namespace. The node IP is assigned to a bridge
// without ports, because not every kernel supports dummy interfaces. The default route is required
// for detecting the node's address.
func setUpNetwork() error {
	commands := []command{
		{args: []string{"ip", "link", "set", "lo", "up"}},
		{args: []string{"ip", "link", "add", nodeBridge, "type", "bridge"}},
		{args: []string{"ip", "address", "add", nodeCIDR, "dev", nodeBridge}},
		{args: []string{"ip", "link", "set", nodeBridge, "up"}},
		{args: []string{"ip", "route", "add", "default", "dev", nodeBridge}},
		enforcePolicies("FORWARD"),
		// Policies do not apply between a pod and its node. But CoreDNS runs in pods on other clusters.
		enforcePolicies("INPUT", "-p", "udp", "--dport", "53"),
	}
	for _, cmd := range commands {
		if err := cmd.run(context.Background()); err != nil {
			return err
		}
	}
	return os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o644)
}

// enforcePolicies returns the command that subjects the new connections in an iptables chain to NetworkPolicies. The
// rule is in the mangle table, because an accepted packet skips the rest of its table, and kube-proxy uses the others.
func enforcePolicies(chain string, matches ...string) command {
	return command{args: slices.Concat(
		[]string{"iptables", "-t", "mangle", "-A", chain},
		matches,
		[]string{"-m", "conntrack", "--ctstate", "NEW", "-j", "NFQUEUE", "--queue-num", policyQueue},
	)}
}
