/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
)

// identity is what tells this cluster from the others of the machine. It follows
// from the path of the checkout, so image names stay valid after down.
type identity struct {
	// Name is that of the cgroup and the node.
	Name string
	// Loopback ports of the machine that lead into the cluster.
	RegistryPort, APIPort, IngressPort int
}

// The ports are below the range that Linux gives to outgoing connections, so that
// nothing takes one while the cluster is down.
const (
	firstPort = 20000
	lastPort  = 32000
)

func newIdentity(checkout string) identity {
	sum := sha256.Sum256([]byte(checkout))
	port := firstPort + 3*int(binary.BigEndian.Uint32(sum[:])%((lastPort-firstPort)/3))
	return identity{Name: fmt.Sprintf("sidenote-%x", sum[:4]), RegistryPort: port, APIPort: port + 1, IngressPort: port + 2}
}

func (i identity) registry() string { return fmt.Sprintf("127.0.0.1:%d", i.RegistryPort) }

// repository is where the project's and Knative's images go.
func (i identity) repository() string { return i.registry() + "/sidenote" }
func (i identity) baseImage() string  { return i.repository() + "/base:latest" }
func (i identity) pauseImage() string { return i.repository() + "/pause:latest" }
func (i identity) apiURL() string     { return fmt.Sprintf("https://127.0.0.1:%d", i.APIPort) }
func (i identity) ingressURL() string { return fmt.Sprintf("http://127.0.0.1:%d", i.IngressPort) }
