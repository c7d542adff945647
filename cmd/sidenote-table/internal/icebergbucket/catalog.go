/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"context"
	"strings"

	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
)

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
