/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tableclient

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/server/api"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/union"
)

const (
	// connectTimeout bounds the wait for a server to say who it is.
	connectTimeout = 30 * time.Second
	// maxServers is the highest number of servers per table that the CLI accepts in a server's response.
	maxServers = 1024
)

// Server is a running table server.
type Server struct {
	*api.Client
	// Name identifies the server in messages. It contains no credentials.
	Name string
	// URL is the URL of the web UI, with its token. It is nil for a server in a cluster.
	URL *url.URL

	// groupSize is the number of servers that share this server's catalog, including itself. identifyAll sets it.
	groupSize int
}

// ConnectAll connects to the servers at the --from URLs. It fails if one is unreachable, or if a shard is missing.
func ConnectAll(ctx context.Context, locations []string) ([]*Server, error) {
	var servers []*Server
	for _, from := range locations {
		if !Location(from).IsServer() {
			return nil, fmt.Errorf("invalid --from %s: erase requires a running table server. "+
				"Start sidenote table with this table's --dir, and omit --from", from)
		}
		server, err := Location(from).Connect()
		if err != nil {
			return nil, err
		}
		servers = append(servers, server)
	}
	return identifyAll(ctx, servers, "Add a --from for each, or check their --shard")
}

// identifyAll asks each server which shard it is, and returns the servers without duplicates. It fails if one is
// unreachable, or if given lacks a shard of their table. remedy is the advice to include in the latter error.
func identifyAll(ctx context.Context, given []*Server, remedy string) ([]*Server, error) {
	givenInfos := make([]table.ServerInfo, len(given))
	errs := make([]error, len(given))
	var calls sync.WaitGroup
	for i, server := range given {
		calls.Go(func() { givenInfos[i], errs[i] = Identify(ctx, server) })
	}
	calls.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}

	var servers []*Server
	var infos []table.ServerInfo
	for i, info := range givenInfos {
		if !slices.Contains(infos, info) {
			given[i].groupSize = info.Servers
			servers = append(servers, given[i])
			infos = append(infos, info)
		}
	}
	if missing := missingShards(infos); len(missing) > 0 {
		return nil, fmt.Errorf("these table servers are missing. %s:\n  %s", remedy, strings.Join(missing, "\n  "))
	}
	return servers, nil
}

// Identify asks a server which shard it is. The error names the server.
func Identify(ctx context.Context, server *Server) (table.ServerInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	info, err := server.ServerInfo(ctx)
	if err != nil {
		return table.ServerInfo{}, err
	}
	if info.Servers > maxServers {
		return table.ServerInfo{}, fmt.Errorf("%s: cannot use more than %d table servers", server.Name, maxServers)
	}
	return info, nil
}

// missingShards describes each shard that is absent from infos, such as shard 1 if only shards 0 and 2 of 3 are given.
// If a shard occurs twice, the servers belong to two tables of that size, so every other shard must occur twice too.
func missingShards(infos []table.ServerInfo) []string {
	type shard struct{ index, of int }
	given := make(map[shard]int)
	groups := make(map[int]int)
	for _, info := range infos {
		key := shard{index: info.Shard, of: info.Servers}
		given[key]++
		groups[info.Servers] = max(groups[info.Servers], given[key])
	}

	var missing []string
	for _, size := range slices.Sorted(maps.Keys(groups)) {
		for index := range size {
			if given[shard{index: index, of: size}] < groups[size] {
				missing = append(missing, fmt.Sprintf("shard %d of --tables=%d (the Helm chart's Deployment %s)",
					index, size, DeploymentName(index)))
			}
		}
	}
	return missing
}

// DeploymentName returns the name that charts/sidenote-table gives the Deployment of a shard.
func DeploymentName(shard int) string {
	if shard == 0 {
		return "sidenote-table"
	}
	return fmt.Sprintf("sidenote-table-%d", shard)
}

// Merge returns the servers as one table.
func Merge(servers []*Server) table.Querier {
	var queriers []table.Querier
	for _, server := range servers {
		queriers = append(queriers, server)
	}
	if len(servers) > 1 && servers[0].groupSize == len(servers) {
		return union.NewGroup(queriers...)
	}
	return union.New(queriers...)
}
