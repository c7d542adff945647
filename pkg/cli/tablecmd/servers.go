/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package tablecmd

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

	"github.com/sidenote-dev/sidenote/pkg/server/api"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// connectTimeout bounds the wait for a server to say who it is.
	connectTimeout = 30 * time.Second
	// maxServers bounds what a server may claim about the size of its group.
	maxServers = 1024
)

// tableServer is a running table server.
type tableServer struct {
	*api.Client
	// name identifies the server in messages. It has no credentials.
	name string
	// url is that of the web UI, with its token. It is nil for a server in a cluster.
	url *url.URL
}

// connectAll is [identifyAll] for the values of --from.
func connectAll(ctx context.Context, locations []string) ([]*tableServer, error) {
	var servers []*tableServer
	for _, from := range locations {
		if !location(from).isServer() {
			return nil, fmt.Errorf("invalid --from %s: erase requires a running table server. "+
				"Start sidenote table with this table's --dir, and omit --from", from)
		}
		server, err := location(from).connect()
		if err != nil {
			return nil, err
		}
		servers = append(servers, server)
	}
	return identifyAll(ctx, servers, "Add a --from for each, or check their --shard")
}

// identifyAll returns each of the servers once. It fails if one is unreachable, or, with the remedy, if one that shares
// their catalog is not among them.
func identifyAll(ctx context.Context, given []*tableServer, remedy string) ([]*tableServer, error) {
	givenInfos := make([]table.ServerInfo, len(given))
	errs := make([]error, len(given))
	var calls sync.WaitGroup
	for i, server := range given {
		calls.Go(func() { givenInfos[i], errs[i] = identify(ctx, server) })
	}
	calls.Wait()
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}

	var servers []*tableServer
	var infos []table.ServerInfo
	for i, info := range givenInfos {
		if !slices.Contains(infos, info) {
			servers = append(servers, given[i])
			infos = append(infos, info)
		}
	}
	if missing := missingShards(infos); len(missing) > 0 {
		return nil, fmt.Errorf("these table servers are missing. %s:\n  %s", remedy, strings.Join(missing, "\n  "))
	}
	return servers, nil
}

func identify(ctx context.Context, server *tableServer) (table.ServerInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	info, err := server.ServerInfo(ctx)
	if err != nil && !strings.Contains(err.Error(), server.name) {
		err = fmt.Errorf("%s: %w", server.name, err)
	}
	if err != nil {
		return table.ServerInfo{}, err
	}
	if info.Servers > maxServers {
		return table.ServerInfo{}, fmt.Errorf("%s: cannot use more than %d table servers", server.name, maxServers)
	}
	return info, nil
}

// missingShards describes the servers that share a catalog with one of the given ones, and are not among them. If two
// servers have the same shard, they belong to two groups, and each other shard is needed twice too.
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
					index, size, deploymentName(index)))
			}
		}
	}
	return missing
}

// deploymentName follows charts/sidenote-table.
func deploymentName(shard int) string {
	if shard == 0 {
		return "sidenote-table"
	}
	return fmt.Sprintf("sidenote-table-%d", shard)
}

// mergeServers returns the servers as one table.
func mergeServers(servers []*tableServer) table.Querier {
	var queriers []table.Querier
	for _, server := range servers {
		queriers = append(queriers, server)
	}
	return table.Union(queriers...)
}
