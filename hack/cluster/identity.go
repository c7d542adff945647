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

// The host ports are below Linux's ephemeral port range, so no outgoing connection can occupy one
// while the cluster is down.
const (
	minHostPort     = 20000
	maxHostPort     = 32000
	portsPerCluster = 3
)

// clusterIdentity distinguishes this cluster from others on the same host. It is derived from the
// path of the checkout, so image references stay valid when the cluster is recreated.
type clusterIdentity struct {
	// Name is the name of the Kubernetes node and of the parent cgroup of the pods.
	Name string

	// Loopback ports on the host that are forwarded into the cluster.
	registryHostPort  int
	apiServerHostPort int
	ingressHostPort   int
}

func newClusterIdentity(checkoutDir string) clusterIdentity {
	const portBlocks = (maxHostPort - minHostPort) / portsPerCluster

	hash := sha256.Sum256([]byte(checkoutDir))
	blockIndex := int(binary.BigEndian.Uint32(hash[:]) % portBlocks)
	basePort := minHostPort + portsPerCluster*blockIndex
	return clusterIdentity{
		Name:              fmt.Sprintf("sidenote-%x", hash[:4]),
		registryHostPort:  basePort,
		apiServerHostPort: basePort + 1,
		ingressHostPort:   basePort + 2,
	}
}

// RegistryAddress returns the host:port of the image registry. It is the same on the host and in
// the node's network namespace.
func (id clusterIdentity) RegistryAddress() string {
	return loopbackAddress(id.registryHostPort)
}

// imageRepository returns the repository for the images of Sidenote and Knative (KO_DOCKER_REPO).
func (id clusterIdentity) imageRepository() string {
	return id.RegistryAddress() + "/sidenote"
}

func (id clusterIdentity) baseImage() string {
	return id.imageRepository() + "/base:latest"
}

// PauseImage returns the reference of containerd's sandbox image.
func (id clusterIdentity) PauseImage() string {
	return id.imageRepository() + "/pause:latest"
}

// apiServerURL returns the URL of the API server on the host.
func (id clusterIdentity) apiServerURL() string {
	return "https://" + loopbackAddress(id.apiServerHostPort)
}

// ingressURL returns the URL of the ingress on the host.
func (id clusterIdentity) ingressURL() string {
	return "http://" + loopbackAddress(id.ingressHostPort)
}
