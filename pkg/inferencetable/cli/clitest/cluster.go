/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package clitest

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/cli/tableclient"
)

// FakeCluster is a [tableclient.Cluster] with the context prod, and one shared table in the namespace audit.
type FakeCluster struct {
	Namespace    string
	ServerURLs   []string
	HasNoContext bool
	// Own is an additional table that runs in the selected namespace, or nil.
	Own *tableclient.ClusterTable
	Gap error
}

// AddFlags implements [tableclient.Cluster].
func (c *FakeCluster) AddFlags(command *cobra.Command) {
	command.Flags().StringVarP(&c.Namespace, "namespace", "n", "audit", "")
	command.Flags().String("context", "", "")
	command.Flags().String("kubeconfig", "", "")
}

// IsConfigured implements [tableclient.Cluster].
func (c *FakeCluster) IsConfigured() bool {
	return !c.HasNoContext
}

// FindTables implements [tableclient.Cluster].
func (c *FakeCluster) FindTables(context.Context) (*tableclient.ClusterTables, error) {
	if len(c.ServerURLs) == 0 {
		return nil, errors.New("no table")
	}
	found := &tableclient.ClusterTable{Context: "prod", Namespace: c.Namespace, ServerNamespace: "audit"}
	for shard, serverURL := range c.ServerURLs {
		found.Servers = append(found.Servers, NewClusterServer(tableclient.DeploymentName(shard), serverURL))
	}
	if c.Own != nil {
		return &tableclient.ClusterTables{Tables: []*tableclient.ClusterTable{c.Own, found}, Gap: c.Gap}, nil
	}
	return &tableclient.ClusterTables{Tables: []*tableclient.ClusterTable{found}, Gap: c.Gap}, nil
}

// NewClusterServer returns a server whose transport dials serverURL.
func NewClusterServer(name, serverURL string) tableclient.ClusterServer {
	dial := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", strings.TrimPrefix(serverURL, "http://"))
	}
	return tableclient.ClusterServer{Name: name, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}
