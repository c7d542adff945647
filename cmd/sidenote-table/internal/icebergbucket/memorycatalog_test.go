/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"
	"sync"
	"uuid"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	icebergio "github.com/apache/iceberg-go/io"
	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/s3test"
)

const warehouseURL = "s3://" + s3test.BucketName + "/"

// memoryCatalog has the methods of a catalog that Sidenote uses. iceberg-go's SQL catalog would download and parse a
// table's metadata for each call, which takes a third of the time of these tests.
type memoryCatalog struct {
	catalog.Catalog
	s3     *s3test.Server
	fileIO icebergio.IO

	mu         sync.Mutex
	namespaces map[string]bool
	// tables is by the levels of an identifier, with slashes between them.
	tables map[string]catalogEntry
}

type catalogEntry struct {
	table *icebergtable.Table
	// content is what the table's metadata file must have.
	content []byte
}

func newMemoryCatalog(s3 *s3test.Server, fileIO icebergio.IO) *memoryCatalog {
	return &memoryCatalog{s3: s3, fileIO: fileIO, namespaces: map[string]bool{}, tables: map[string]catalogEntry{}}
}

func join(id icebergtable.Identifier) string {
	return strings.Join(id, "/")
}

func (c *memoryCatalog) CreateNamespace(_ context.Context, id icebergtable.Identifier, _ iceberg.Properties) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.namespaces[join(id)] {
		return catalog.ErrNamespaceAlreadyExists
	}
	c.namespaces[join(id)] = true
	return nil
}

func (c *memoryCatalog) ListTables(_ context.Context, namespace []string) iter.Seq2[icebergtable.Identifier, error] {
	c.mu.Lock()
	defer c.mu.Unlock()
	var ids []icebergtable.Identifier
	for _, entry := range c.tables {
		if id := entry.table.Identifier(); slices.Equal(catalog.NamespaceFromIdent(id), namespace) {
			ids = append(ids, id)
		}
	}
	exists := c.namespaces[join(namespace)]
	return func(yield func(icebergtable.Identifier, error) bool) {
		if !exists {
			yield(nil, catalog.ErrNoSuchNamespace)
		}
		for _, id := range ids {
			if !yield(id, nil) {
				return
			}
		}
	}
}

func (c *memoryCatalog) CreateTable(
	_ context.Context, id icebergtable.Identifier, schema *iceberg.Schema, options ...catalog.CreateTableOpt,
) (*icebergtable.Table, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.namespaces[join(catalog.NamespaceFromIdent(id))] {
		return nil, catalog.ErrNoSuchNamespace
	}
	if _, exists := c.tables[join(id)]; exists {
		return nil, catalog.ErrTableAlreadyExists
	}
	config := catalog.NewCreateTableCfg()
	for _, option := range options {
		option(&config)
	}
	location := cmp.Or(config.Location, warehouseURL+join(id))
	metadata, err := icebergtable.NewMetadata(schema, config.PartitionSpec, config.SortOrder, location, config.Properties)
	if err != nil {
		return nil, err
	}
	return c.store(id, metadata)
}

func (c *memoryCatalog) DropTable(_ context.Context, id icebergtable.Identifier) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.tables, join(id))
	return nil
}

func (c *memoryCatalog) LoadTable(ctx context.Context, id icebergtable.Identifier) (*icebergtable.Table, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.load(ctx, id)
}

func (c *memoryCatalog) CommitTable(
	ctx context.Context, id icebergtable.Identifier,
	requirements []icebergtable.Requirement, updates []icebergtable.Update,
) (icebergtable.Metadata, string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	current, err := c.load(ctx, id)
	if err != nil {
		return nil, "", err
	}
	for _, requirement := range requirements {
		if err := requirement.Validate(current.Metadata()); err != nil {
			return nil, "", errors.Join(icebergtable.ErrCommitFailed, err) // A REST catalog responds with 409.
		}
	}
	metadata, err := icebergtable.UpdateTableMetadata(current.Metadata(), updates, current.MetadataLocation())
	if err != nil {
		return nil, "", err
	}
	next, err := c.store(id, metadata)
	if err != nil {
		return nil, "", err
	}
	return next.Metadata(), next.MetadataLocation(), nil
}

// load fails unless it can read the table's metadata file.
func (c *memoryCatalog) load(ctx context.Context, id icebergtable.Identifier) (*icebergtable.Table, error) {
	if c.s3.Down.Load() {
		return nil, errors.New("the storage is down")
	}
	entry, exists := c.tables[join(id)]
	if !exists {
		return nil, catalog.ErrNoSuchTable
	}
	key := strings.TrimPrefix(entry.table.MetadataLocation(), warehouseURL)
	object, err := c.s3.Backend.GetObject(s3test.BucketName, key, nil)
	if err != nil {
		return nil, err
	}
	if content, err := io.ReadAll(object.Contents); err != nil || !bytes.Equal(content, entry.content) {
		return nil, fmt.Errorf("%s is damaged", key)
	}
	return entry.table, ctx.Err()
}

func (c *memoryCatalog) store(id icebergtable.Identifier, metadata icebergtable.Metadata) (*icebergtable.Table, error) {
	content, err := json.Marshal(metadata)
	if err != nil {
		return nil, err
	}
	key := join(id) + "/metadata/" + uuid.New().String() + ".metadata.json"
	_, err = c.s3.Backend.PutObject(s3test.BucketName, key, map[string]string{}, bytes.NewReader(content),
		int64(len(content)), nil)
	if err != nil {
		return nil, err
	}
	fileIO := func(context.Context) (icebergio.IO, error) { return c.fileIO, nil }
	stored := icebergtable.New(id, metadata, warehouseURL+key, fileIO, c)
	c.tables[join(id)] = catalogEntry{table: stored, content: content}
	return stored, nil
}
