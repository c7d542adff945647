/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package icebergbucket implements objstore.Bucket with the Apache Iceberg tables of one catalog namespace. Each team
// has its own table, so the catalog's access control decides who reads what.
//
// An object is a data file in the current snapshot of a table, and its version stands for the file's location and the
// delete files that apply to it. Data files never change: Create and Replace upload one under a new location, and then
// commit a snapshot that refers to it. A commit succeeds only on the snapshot that it was prepared for, so several
// table servers and other engines can share a table.
//
// Seals belong to no team. They are stored in a fallback bucket, where the blocks that were flushed before the
// catalog was configured also stay. It also takes the blocks of a table that keeps failing while others work.
package icebergbucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/catalog"
	_ "github.com/apache/iceberg-go/catalog/rest" // http:// and https://
	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/cloudbucket"
	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	defaultNamespace = "sidenote"
	// versionPrefix marks the versions of objects in the catalog. Versions in the fallback bucket lack it.
	versionPrefix = "iceberg:"
)

// Options configure a [Bucket].
type Options struct {
	Catalog   catalog.Catalog
	Namespace []string
	// Fallback stores the seals and the owner, and may have blocks from before the catalog was configured.
	Fallback objstore.Bucket
	// Logger is optional.
	Logger *zap.Logger
	// Now defaults to time.Now.
	Now func() time.Time
}

// Bucket is an objstore.Bucket in an Iceberg catalog.
type Bucket struct {
	catalog  catalog.Catalog
	tables   *tableCache
	fallback objstore.Bucket
	// schema has the field IDs that blocks are written with.
	schema *iceberg.Schema
	logger *zap.Logger
	now    func() time.Time

	failures failureLog
	diverted atomic.Uint64
}

var (
	_ objstore.Bucket      = (*Bucket)(nil)
	_ objstore.Sweeper     = (*Bucket)(nil)
	_ objstore.Diverter    = (*Bucket)(nil)
	_ objstore.Invalidator = (*Bucket)(nil)
)

// Open connects to the catalog at a URL such as https://catalog.example.com/api?warehouse=company&namespace=sidenote.
// All parameters except namespace are catalog properties. The environment variable ICEBERG_CREDENTIAL can hold
// ID:SECRET, and ICEBERG_TOKEN a bearer token. The program must import iceberg-go's driver for the warehouse's cloud.
func Open(ctx context.Context, address string, fallback objstore.Bucket, logger *zap.Logger) (objstore.Bucket, error) {
	endpoint, err := url.Parse(address)
	if err != nil {
		return nil, fmt.Errorf("invalid catalog URL: %w", errors.Unwrap(err))
	}
	properties := iceberg.Properties{}
	for name, values := range endpoint.Query() {
		properties[name] = values[0]
	}
	for name, variable := range map[string]string{"credential": "ICEBERG_CREDENTIAL", "token": "ICEBERG_TOKEN"} {
		if value := os.Getenv(variable); value != "" {
			properties[name] = value
		}
	}
	namespace := cmp.Or(properties["namespace"], defaultNamespace)
	delete(properties, "namespace")
	endpoint.RawQuery = ""
	properties["uri"] = endpoint.String()

	ctx, cancel := context.WithTimeout(ctx, cloudbucket.RequestTimeout)
	defer cancel()
	client, err := catalog.Load(ctx, "sidenote", properties)
	if err != nil {
		return nil, fmt.Errorf("open the catalog %s: %w", endpoint.Redacted(), err)
	}
	return New(Options{Catalog: client, Namespace: strings.Split(namespace, "."), Fallback: fallback, Logger: logger}), nil
}

// New returns the bucket for a namespace of a catalog. The namespace and its tables are created when they are needed.
func New(options Options) *Bucket {
	if options.Now == nil {
		options.Now = time.Now
	}
	return &Bucket{
		catalog:  options.Catalog,
		tables:   newTableCache(options.Catalog, options.Namespace, options.Now),
		fallback: options.Fallback,
		schema:   newSchema(table.Columns),
		logger:   cmp.Or(options.Logger, zap.NewNop()),
		now:      options.Now,
	}
}

// List implements objstore.Bucket. The commits of other processes show within a minute. A table that cannot be loaded
// is listed as one object, and opening it returns a table.UnreadableError. So it fails only the callers that need its
// rows.
func (b *Bucket) List(ctx context.Context, prefix string) ([]objstore.Object, error) {
	objects, err := b.fallback.List(ctx, prefix)
	mayMatchBlocks := strings.HasPrefix(prefix, block.DayPrefix) || strings.HasPrefix(block.DayPrefix, prefix)
	if err != nil || !mayMatchBlocks {
		return objects, err
	}
	tables, faults, err := b.tables.all(ctx)
	if err != nil {
		return nil, err
	}
	objects = withoutCopies(objects, tables)
	for tableName, fault := range faults {
		if object := faultObject(tableName, fault); strings.HasPrefix(object.Name, prefix) {
			objects = append(objects, object)
		}
	}
	for _, team := range tables {
		for name, location := range team.locations {
			if strings.HasPrefix(name, prefix) {
				objects = append(objects, objstore.Object{Name: name, Version: team.versionAt(location)})
			}
		}
	}
	slices.SortFunc(objects, func(a, b objstore.Object) int { return strings.Compare(a.Name, b.Name) })
	return objects, nil
}

// ListDirectories implements objstore.Bucket.
func (b *Bucket) ListDirectories(ctx context.Context, prefix string) ([]string, error) {
	objects, err := b.List(ctx, prefix)
	return objstore.Directories(objects), err
}

// Open implements objstore.Bucket.
func (b *Bucket) Open(ctx context.Context, object objstore.Object) (objstore.Reader, error) {
	name, isBlock := parseBlockName(object.Name)
	if reason, isFault := strings.CutPrefix(object.Version, faultPrefix); isFault {
		return nil, &table.UnreadableError{File: "Iceberg table " + name.CatalogTable(), Reason: reason}
	}
	if !isBlock || !isInCatalog(object) {
		return b.fallback.Open(ctx, object)
	}

	team := b.tables.cached(name.CatalogTable())
	if team.currentVersion(name) != object.Version {
		var err error
		if team, err = b.tables.loadIfExists(ctx, name.CatalogTable()); err != nil {
			return nil, err
		}
	}
	if team == nil || team.currentVersion(name) != object.Version {
		return nil, replacedError(name)
	}

	location := team.currentLocation(name)
	content, err := team.storage.OpenCurrent(ctx, objectKey(location))
	if errors.Is(err, table.ErrNotFound) {
		reason := fmt.Sprintf("Iceberg table %s lists this file, but it is missing: restore it", team.name)
		return nil, b.unlessReplaced(ctx, name, object.Version, &table.UnreadableError{File: location, Reason: reason})
	}
	if err != nil {
		return nil, err
	}
	opened := reader{Reader: content, tables: b.tables}
	if len(team.deletes[location]) == 0 {
		return opened, nil
	}
	deleted, err := team.readDeletes(ctx, location)
	if err != nil {
		_ = content.Close() // Nothing was written.
		return nil, b.unlessReplaced(ctx, name, object.Version, &table.UnreadableError{File: location, Reason: err.Error()})
	}
	return maskedReader{Reader: opened, deleted: deleted}, nil
}

// Create implements objstore.Bucket. If a commit took effect but its response was lost, the retry returns
// table.ErrConflict and commits nothing.
func (b *Bucket) Create(ctx context.Context, objectName string, write func(io.Writer) error) error {
	if err := objstore.ValidateName(objectName); err != nil {
		return err
	}
	name, isBlock := parseBlockName(objectName)
	if !isBlock {
		return b.fallback.Create(ctx, objectName, write)
	}
	isInFallback, err := b.fallbackHas(ctx, objectName)
	if err != nil {
		return err
	}
	if isInFallback {
		// This repeats a flush that was diverted, or that began before the catalog was configured.
		return b.fallback.Create(ctx, objectName, write)
	}

	team, err := b.loadOrCreateTable(ctx, name.CatalogTable())
	if err == nil {
		err = b.put(ctx, team, change{name: name}, write)
	}
	if err == nil || errors.Is(err, table.ErrConflict) {
		b.failures.clear(name.CatalogTable())
		return err
	}
	return b.divertIfIsolated(ctx, name, write, err)
}

// Replace implements objstore.Bucket.
func (b *Bucket) Replace(ctx context.Context, object objstore.Object, write func(io.Writer) error) error {
	name, isBlock := parseBlockName(object.Name)
	if !isBlock || !isInCatalog(object) {
		return b.fallback.Replace(ctx, object, write)
	}
	team, err := b.tables.loadIfExists(ctx, name.CatalogTable())
	if err != nil {
		return err
	}
	if team == nil {
		return conflictError(name)
	}
	if err := b.deleteCopy(ctx, team, name); err != nil {
		return err
	}
	return b.put(ctx, team, change{name: name, from: object.Version}, write)
}

// Delete implements objstore.Bucket. If the name no longer exists because another engine may have compacted the file,
// the error matches table.ErrConflict, so that an erasure looks for the rows again.
func (b *Bucket) Delete(ctx context.Context, object objstore.Object) error {
	name, isBlock := parseBlockName(object.Name)
	if !isBlock {
		return b.fallback.Delete(ctx, object)
	}
	if !isInCatalog(object) {
		if err := b.fallback.Delete(ctx, object); err != nil {
			return err
		}
		if b.tables.cached(name.CatalogTable()).currentLocation(name) != "" {
			return conflictError(name)
		}
		return nil
	}

	team, err := b.tables.loadIfExists(ctx, name.CatalogTable())
	if err != nil || team == nil {
		return err
	}
	if err := b.deleteCopy(ctx, team, name); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, cloudbucket.WriteTimeout)
	defer cancel()
	return b.commit(ctx, team, change{name: name, from: object.Version})
}

// AcquireOwnership implements objstore.Bucket. Only the fallback bucket has an owner: table servers can share a
// catalog. The caller is about to change files, so the next List asks the catalog again.
func (b *Bucket) AcquireOwnership(ctx context.Context, candidate string) (string, error) {
	b.tables.invalidate()
	return b.fallback.AcquireOwnership(ctx, candidate)
}

// Invalidate implements objstore.Invalidator.
func (b *Bucket) Invalidate() {
	b.tables.invalidate()
}

func (b *Bucket) fallbackHas(ctx context.Context, name string) (bool, error) {
	objects, err := b.fallback.List(ctx, name)
	return len(objects) > 0 && objects[0].Name == name, err
}

// reader notices when another process has purged its file, so that the next List shows what replaced it.
type reader struct {
	objstore.Reader
	tables *tableCache
}

func (r reader) ReadAt(p []byte, offset int64) (int, error) {
	n, err := r.Reader.ReadAt(p, offset)
	r.tables.invalidateIfNotFound(err)
	return n, err
}

func isInCatalog(object objstore.Object) bool {
	return strings.HasPrefix(object.Version, versionPrefix)
}

func replacedError(name block.Name) error {
	return fmt.Errorf("%s was replaced or deleted: %w", name, table.ErrNotFound)
}

func conflictError(name block.Name) error {
	return fmt.Errorf("%s: %w", name, table.ErrConflict)
}

func unavailable(err error) error {
	return fmt.Errorf("%w: %w", table.ErrUnavailable, err)
}
