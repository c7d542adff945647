/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"fmt"
)

const kubeconfig = `apiVersion: v1
kind: Config
clusters: [{name: %[1]s, cluster: {server: %[2]q, certificate-authority: %[3]q}}]
users: [{name: user, user: {client-certificate: %[4]q, client-key: %[5]q}}]
contexts: [{name: %[1]s, context: {cluster: %[1]s, user: user}}]
current-context: %[1]s
`

// writeKubeconfigs writes one for each who speaks to the API server: those
// inside the namespace directly, a person's through the loopback port.
func writeKubeconfigs(s settings) error {
	for _, name := range []string{"admin", "controller-manager", "scheduler", "kubelet", "proxy", "coredns", "traefik"} {
		server := fmt.Sprintf("https://127.0.0.1:%d", apiPort)
		if name == "admin" {
			server = s.apiURL()
		}
		data := fmt.Appendf(nil, kubeconfig, s.Name, server, s.certificate("ca"), s.certificate(name), s.key(name))
		if err := writeFile(s.kubeconfig(name), data, 0o600); err != nil {
			return err
		}
	}
	return nil
}
