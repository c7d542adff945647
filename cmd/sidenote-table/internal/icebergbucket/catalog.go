/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const statusProperty = "sidenote.status"

// Identifier implements objstore.Catalog. It also names a table that this process cannot load.
func (b *Bucket) Identifier(object objstore.Object) []string {
	if !isInCatalog(object.Version) && !strings.HasPrefix(object.Version, faultPrefix) {
		return nil
	}
	name, _ := parseBlockName(object.Name)
	return b.tables.identifier(name.CatalogTable())
}

// ListOutside implements objstore.Catalog.
func (b *Bucket) ListOutside(ctx context.Context) ([]objstore.Object, error) {
	return b.fallback.List(ctx, block.DayPrefix)
}

// statusTable returns NAMESPACE_servers.shard_N, a table without rows that has the status as a property. Not every
// catalog can change the properties of a namespace: SeaweedFS 4.18 cannot.
func (b *Bucket) statusTable(shard int) icebergtable.Identifier {
	namespace := slices.Clone(b.tables.namespace)
	namespace[len(namespace)-1] += "_servers"
	return append(namespace, fmt.Sprintf("shard_%d", shard))
}

// WriteStatus implements objstore.Catalog.
func (b *Bucket) WriteStatus(ctx context.Context, shard int, status string) error {
	ctx, cancel := context.WithTimeout(ctx, cloudbucket.RequestTimeout)
	defer cancel()
	identifier := b.statusTable(shard)
	_, err := b.catalog.LoadTable(ctx, identifier)
	if isMissing(err) {
		// An account that may create tables need not be allowed to create namespaces.
		namespaceErr := b.catalog.CreateNamespace(ctx, catalog.NamespaceFromIdent(identifier), nil)
		schema := newSchema([]*table.Column{table.TimeColumn})
		if _, err = b.catalog.CreateTable(ctx, identifier, schema, catalog.WithProperties(initialProperties)); err != nil {
			err = errors.Join(err, namespaceErr)
		}
	}
	if err == nil {
		update := icebergtable.NewSetPropertiesUpdate(iceberg.Properties{statusProperty: status})
		_, _, err = b.catalog.CommitTable(ctx, identifier, []icebergtable.Requirement{}, []icebergtable.Update{update})
	}
	if err != nil {
		return unavailable(fmt.Errorf("update Iceberg table %s: %w", strings.Join(identifier, "."), err))
	}
	return nil
}

// ReadStatus implements objstore.Catalog.
func (b *Bucket) ReadStatus(ctx context.Context, shard int) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, cloudbucket.RequestTimeout)
	defer cancel()
	identifier := b.statusTable(shard)
	loaded, err := b.catalog.LoadTable(ctx, identifier)
	if isMissing(err) {
		return "", nil
	}
	if err != nil {
		return "", unavailable(fmt.Errorf("load Iceberg table %s: %w", strings.Join(identifier, "."), err))
	}

	status := loaded.Properties()[statusProperty]
	b.statusMu.Lock()
	defer b.statusMu.Unlock()
	if b.statuses[shard] != status {
		b.statuses[shard] = status
		b.Invalidate()
		b.scores().Invalidate()
	}
	return status, nil
}

func isMissing(err error) bool {
	return errors.Is(err, catalog.ErrNoSuchTable) || errors.Is(err, catalog.ErrNoSuchNamespace)
}
