/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import "fmt"

const kubeconfigFormat = `apiVersion: v1
kind: Config
clusters: [{name: %[1]s, cluster: {server: %[2]q, certificate-authority: %[3]q}}]
users: [{name: user, user: {client-certificate: %[4]q, client-key: %[5]q}}]
contexts: [{name: %[1]s, context: {cluster: %[1]s, user: user}}]
current-context: %[1]s
`

// writeKubeconfigs writes a kubeconfig for each client of the API server. The daemons connect
// directly within the node's network namespace, and the admin through the forwarded host port.
func writeKubeconfigs(cfg clusterConfig) error {
	clients := []string{
		"admin", "controller-manager", "scheduler", "kubelet", "proxy", "coredns", "network-policies", "traefik",
	}
	for _, client := range clients {
		serverURL := "https://" + loopbackAddress(apiServerPort)
		if client == "admin" {
			serverURL = cfg.apiServerURL()
		}

		data := fmt.Appendf(nil, kubeconfigFormat,
			cfg.Name, serverURL, cfg.CertFile("ca"), cfg.CertFile(client), cfg.KeyFile(client))
		if err := writeFileAtomic(cfg.KubeconfigFile(client), data, 0o600); err != nil {
			return err
		}
	}
	return nil
}
