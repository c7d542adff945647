/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package tableclient connects a command to the table that its flags select: a server, a directory, a bucket, or the
// servers of a cluster.
package tableclient

import (
	"context"
	"fmt"
	"io"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/db"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/erasure"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/hop"
	"github.com/sidenote-dev/sidenote/pkg/internal/strutil"
)

// Backends are the kinds of storage that a binary supports in addition to a directory. A nil field removes the flags
// that would need it.
type Backends struct {
	// OpenBucket opens the bucket at a URL such as s3://my-bucket.
	OpenBucket func(ctx context.Context, bucketURL string) (objstore.Storage, error)
	// OpenCatalog opens an Iceberg catalog. fallback holds the files that belong to no team, such as replays.
	OpenCatalog func(
		ctx context.Context, catalogURL string, fallback objstore.Storage, logger *zap.Logger,
	) (objstore.Storage, error)
	// OpenTrino returns a client for a URL such as https://trino.example.com/CATALOG. It does no I/O.
	OpenTrino func(trinoURL string) (db.Trino, error)
	// Cluster reaches the table servers in Kubernetes.
	Cluster Cluster
}

// WarnOfUnsearched warns if a filter searches for a text in requests that have no stored body.
func WarnOfUnsearched(ctx context.Context, stderr io.Writer, querier table.Querier, filter table.Filter) error {
	warning, err := table.DescribeUnsearched(ctx, querier, filter)
	if warning != "" {
		fmt.Fprintln(stderr, "Warning:", warning)
	}
	return err
}

// WarnOfPseudonyms warns if a filter names a value that requests in its scope may have only as a pseudonym.
func (t *Table) WarnOfPseudonyms(ctx context.Context, stderr io.Writer, filter table.Filter) {
	var info table.ServerInfo
	if len(t.servers) > 0 {
		info, _ = Identify(ctx, t.servers[0]) // Without the team attribute, the warning covers all teams.
	}
	if warning := (erasure.Table{Querier: t, TeamBy: info.TeamBy}).DescribeMissingKeys(ctx, filter); warning != "" {
		fmt.Fprintln(stderr, "Warning:", warning)
	}
}

// WarnOfMixedHops warns if a filter matches the same request in several services, such as a gateway and its model.
func WarnOfMixedHops(ctx context.Context, stderr io.Writer, querier table.Querier, filter table.Filter) error {
	routes, err := hop.CountRoutes(ctx, querier, filter)
	if err != nil {
		return err
	}
	mix, err := hop.FindMix(ctx, querier, filter, routes)
	if mix.HasRepeats() {
		_, inner := mix.Choices(routes)
		var advice string
		for _, exclusion := range inner.Exclusions {
			advice += " --where " + strutil.ShellWord(table.WithoutParameter+"="+exclusion.String())
		}
		fmt.Fprintln(stderr, "Warning: Requests appear twice or more, because several hops have logged them, such as a "+
			"gateway and its model. To leave out the calling services, add"+advice)
	}
	for _, warning := range mix.IDWarnings() {
		fmt.Fprintln(stderr, "Warning:", warning)
	}
	return err
}
