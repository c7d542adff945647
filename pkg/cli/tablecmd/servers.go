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
	"slices"
	"strings"
	"time"

	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// connectTimeout bounds the wait for a server to say who it is.
	connectTimeout = 30 * time.Second
	// maxServers bounds what a server may claim about the size of its group.
	maxServers = 1024
)

// connectAll returns each of the servers once. It fails if one is unreachable, or if one that shares their catalog is
// not among them.
func connectAll(ctx context.Context, locations []string) ([]*openedTable, error) {
	var servers []*openedTable
	var infos []table.ServerInfo
	var errs []error
	for _, from := range locations {
		server, info, err := identify(ctx, location(from))
		switch {
		case err != nil:
			errs = append(errs, err)
		case !slices.Contains(infos, info):
			servers = append(servers, server)
			infos = append(infos, info)
		}
	}
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
	}

	if missing := missingShards(infos); len(missing) > 0 {
		return nil, fmt.Errorf("these table servers are missing. Add a --from for each, or check their --shard:\n  %s",
			strings.Join(missing, "\n  "))
	}
	return servers, nil
}

func identify(ctx context.Context, from location) (*openedTable, table.ServerInfo, error) {
	if !from.isServer() {
		return nil, table.ServerInfo{}, fmt.Errorf("invalid --from %s: erase requires a running table server. "+
			"Start sidenote table with this table's --dir, and omit --from", from)
	}
	server, err := from.connect()
	if err != nil {
		return nil, table.ServerInfo{}, err
	}

	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	info, err := server.ServerInfo(ctx)
	if err != nil {
		return nil, table.ServerInfo{}, fmt.Errorf("%s: %w", server.name, err)
	}
	if info.Servers > maxServers {
		return nil, table.ServerInfo{}, fmt.Errorf("%s: cannot erase in more than %d table servers", server.name, maxServers)
	}
	return server, info, nil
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

// countMatches counts each exchange once, although every server that shares a catalog finds the rows in it.
func countMatches(ctx context.Context, servers []*openedTable, filter table.Filter) (int, error) {
	if len(servers) == 1 {
		count, err := servers[0].Count(ctx, filter)
		return count.Exchanges, err
	}

	keys := make(map[table.Digest]bool)
	for _, server := range servers {
		for x, err := range server.Select(ctx, table.Query{Filter: filter, Projection: table.ShortColumns}) {
			if _, isUnreadable := table.AsUnreadable(err); isUnreadable {
				continue // The erasure names the file.
			}
			if err != nil {
				return 0, fmt.Errorf("%s: %w", server.name, err)
			}
			keys[table.NewDigest(x.Namespace, x.Service, x.Key().String())] = true
		}
	}
	return len(keys), nil
}

// checkFields is [table.CheckFields] for several servers, of which one has to know the fields.
func checkFields(ctx context.Context, servers []*openedTable, filter table.Filter) (err error) {
	for _, server := range servers {
		if err = table.CheckFields(ctx, server, filter); !errors.Is(err, table.ErrInvalid) {
			return err
		}
	}
	return err
}
