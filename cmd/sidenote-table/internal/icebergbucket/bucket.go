/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package icebergbucket implements objstore.Bucket with the Apache Iceberg tables of one catalog namespace. Each team
// has its own table, so the catalog's access control decides who reads what.
//
// An object is a data file in the current snapshot of a table, and its version stands for the file's location. Data
// files never change: each change uploads its files under new locations, and then commits a snapshot that refers to
// them. A commit succeeds only on the snapshot that it was prepared for, so several table servers can share a table,
// and other engines can compact it. Only Sidenote deletes rows: a table with delete files is unreadable.
//
// Tables are partitioned by month. Listings and commits read only the manifests of their months, and remember them.
//
// The blocks that were flushed before the catalog was configured stay in a fallback bucket. That also takes the blocks
// of a table that keeps failing while others work.
package icebergbucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/apache/iceberg-go"
	icebergio "github.com/apache/iceberg-go/io"
	"go.uber.org/zap"
	"golang.org/x/sync/semaphore"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// delegationProperty sets the header with which a client asks a REST catalog for credentials.
	delegationProperty = "header.X-Iceberg-Access-Delegation"
	// versionPrefix marks the versions of objects in the catalog. Versions in the fallback bucket lack it.
	versionPrefix = "iceberg:"
)

// Options configure a [Storage].
type Options struct {
	Catalog   Catalog
	Namespace []string
	// Fallback is plain storage for the owner file, the journal, and the blocks that are not in an Iceberg table.
	Fallback objstore.Storage
	// Logger is optional.
	Logger *zap.Logger
	// Now defaults to time.Now.
	Now func() time.Time
}

// Storage is an objstore.Storage whose buckets are in an Iceberg catalog.
type Storage struct {
	*Bucket
	scores *Bucket
	// outside is the plain storage outside the catalog, which holds the owner file and the journal.
	outside objstore.Storage
}

// Bucket is an objstore.Bucket in an Iceberg catalog.
type Bucket struct {
	catalog  Catalog
	tables   *tableCache
	fallback objstore.Bucket
	// schema defines the field IDs that blocks are written with.
	schema *iceberg.Schema
	logger *zap.Logger
	now    func() time.Time

	// failingSince maps a table's name to the time.Time since which every flush to the table has failed.
	failingSince sync.Map
	diverted     atomic.Uint64
	// purgeLimit bounds the requests of all purges of a [Storage].
	purgeLimit objstore.RequestLimit
}

var (
	_ objstore.Bucket    = (*Bucket)(nil)
	_ objstore.Catalog   = (*Bucket)(nil)
	_ objstore.Remote    = (*Bucket)(nil)
	_ objstore.Versioned = (*Bucket)(nil)
)

// Open returns the catalog at a URL such as https://catalog.example.com/api?warehouse=company&namespace=sidenote. It
// does no I/O, so a server can start while the catalog or its identity provider is down.
//
// All parameters except namespace are catalog properties. The environment variable ICEBERG_CREDENTIAL can hold
// ID:SECRET, and ICEBERG_TOKEN a bearer token. The program must import iceberg-go's driver for the warehouse's cloud.
func Open(_ context.Context, address string, fallback objstore.Storage, logger *zap.Logger) (objstore.Storage, error) {
	endpoint, err := url.Parse(address)
	if err != nil {
		return nil, fmt.Errorf("invalid catalog URL: %w", errors.Unwrap(err))
	}
	isHTTP := endpoint.Scheme == "http" || endpoint.Scheme == "https"
	if endpoint.Host == "" || !isHTTP {
		return nil, errors.New("invalid catalog URL: must begin with https://HOST or http://HOST")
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
	// Prefer the user's own keys to the catalog's credentials, which on Polaris and Nessie cannot purge old versions.
	hasOwnKeys := os.Getenv("AWS_ACCESS_KEY_ID") != "" || properties[icebergio.S3AccessKeyID] != ""
	if hasOwnKeys && properties[delegationProperty] == "" {
		properties[delegationProperty] = "none"
	}
	namespace := cmp.Or(properties["namespace"], objstore.DefaultNamespace)
	delete(properties, "namespace")
	endpoint.RawQuery = ""
	properties["uri"] = endpoint.String()

	client := &restClient{properties: properties, connecting: semaphore.NewWeighted(1)}
	return New(Options{Catalog: client, Namespace: strings.Split(namespace, "."), Fallback: fallback, Logger: logger}), nil
}

// New returns the storage in a namespace of a catalog. The namespace and its tables are created when they are needed.
func New(options Options) *Storage {
	if options.Now == nil {
		options.Now = time.Now
	}
	scoresNamespace := slices.Clone(options.Namespace)
	scoresNamespace[len(scoresNamespace)-1] += "_" + objstore.ScoresName
	requests := options.newBucket(table.RequestFile, options.Namespace, options.Fallback)
	scores := options.newBucket(table.ScoreFile, scoresNamespace, options.Fallback.Scores())
	requests.purgeLimit = objstore.NewRequestLimit(maxConcurrentRequests)
	scores.purgeLimit = requests.purgeLimit
	return &Storage{Bucket: requests, scores: scores, outside: options.Fallback}
}

func (o Options) newBucket(kind table.FileKind, namespace []string, fallback objstore.Bucket) *Bucket {
	return &Bucket{
		catalog:  o.Catalog,
		tables:   &tableCache{catalog: o.Catalog, namespace: namespace, now: o.Now, entries: map[string]cacheEntry{}},
		fallback: fallback,
		schema:   newSchema(kind.Columns()),
		logger:   cmp.Or(o.Logger, zap.NewNop()),
		now:      o.Now,
	}
}

// Scores implements objstore.Storage. Their tables are in the namespace NAMESPACE_scores.
func (s *Storage) Scores() objstore.Bucket {
	return s.scores
}

// Path implements objstore.Bucket. The path of a block in a table begins with the table, as in "sidenote.risk/month=…".
func (b *Bucket) Path(object objstore.Object) string {
	if identifier := b.Identifier(object); identifier != nil {
		return strings.Join(identifier, ".") + "/" + object.Name
	}
	return b.fallback.Path(object)
}

// List implements objstore.Bucket. The commits of other processes show within a minute. An unreadable table does not
// fail the listing. It appears as one placeholder object per requested month, and opening a placeholder returns a
// table.UnreadableError. So only the callers that need that table's rows fail.
func (b *Bucket) List(ctx context.Context, prefix string) ([]objstore.Object, error) {
	// List the fallback bucket before the catalog. A concurrent merge commits its result to the catalog before it deletes
	// its inputs from the fallback bucket, so this order misses no rows.
	inFallback, err := b.fallback.List(ctx, prefix)
	if err != nil || !mayMatchBlocks(prefix) {
		return inFallback, err
	}
	files, faults, err := collect(ctx, b.tables, func(team *teamTable) ([]dataFile, error) {
		if team.hasDeleteFiles() {
			return nil, errDeleteFiles
		}
		return team.list(ctx, prefix)
	})
	if err != nil {
		return nil, err
	}

	var objects []objstore.Object
	for _, file := range files {
		objects = append(objects, objstore.Object{Name: file.name, Version: file.version(), Size: file.size})
	}
	for tableName, fault := range faults {
		for _, month := range prefixMonths(prefix).split() {
			if object := faultObject(tableName, month, fault); strings.HasPrefix(object.Name, prefix) {
				objects = append(objects, object)
			}
		}
	}
	// Deduplicate by name. If a block is in both an Iceberg table and the fallback bucket, the table's file wins.
	objects = append(objects, inFallback...)
	slices.SortStableFunc(objects, func(a, b objstore.Object) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(objects, func(a, b objstore.Object) bool { return a.Name == b.Name }), nil
}

// ListDirectories implements objstore.Bucket. It lists every month in each Iceberg manifest's range, even empty months.
func (b *Bucket) ListDirectories(ctx context.Context, prefix string) ([]string, error) {
	directories, err := b.fallback.ListDirectories(ctx, prefix)
	if err != nil || !mayMatchBlocks(prefix) {
		return directories, err
	}
	ranges, faults, err := collect(ctx, b.tables, func(team *teamTable) ([]monthRange, error) { return team.listMonths(ctx) })
	if err != nil {
		return nil, err
	}
	if len(faults) > 0 {
		ranges = append(ranges, allMonths)
	}
	months := map[monthRange]bool{}
	for _, r := range ranges {
		for _, month := range r.split() {
			months[month] = true
		}
	}
	for month := range months {
		if directory := month.directory(); strings.HasPrefix(directory, prefix) {
			directories = append(directories, directory)
		}
	}
	slices.Sort(directories)
	return slices.Compact(directories), nil
}

// Open implements objstore.Bucket.
func (b *Bucket) Open(ctx context.Context, object objstore.Object) (objstore.Reader, error) {
	name, isBlock := parseBlockName(object.Name)
	if reason, isFault := strings.CutPrefix(object.Version, faultPrefix); isFault {
		return nil, &table.UnreadableError{File: "Iceberg table " + name.CatalogTable(), Reason: reason}
	}
	if !isBlock || !isInCatalog(object.Version) {
		return b.fallback.Open(ctx, object)
	}

	var content objstore.Reader
	err := b.readDataFile(ctx, name, object.Version, func(storage *cloudbucket.Bucket, key string) (err error) {
		content, err = storage.OpenCurrent(ctx, key)
		return err
	})
	if err != nil {
		return nil, err
	}
	return reader{Reader: content, tables: b.tables}, nil
}

// Download implements objstore.Remote. It trusts the size in the manifest.
func (b *Bucket) Download(ctx context.Context, object objstore.Object, offset int64, buffer []byte) error {
	if fallback, isRemote := b.fallback.(objstore.Remote); isRemote && !isInCatalog(object.Version) {
		return fallback.Download(ctx, object, offset, buffer)
	}
	name, _ := parseBlockName(object.Name) // A table lists only blocks.
	return b.readDataFile(ctx, name, object.Version, func(storage *cloudbucket.Bucket, key string) error {
		return storage.Download(ctx, objstore.Object{Name: key, Size: object.Size}, offset, buffer)
	})
}

// readDataFile calls read with the bucket and the key of one version of a block. Its errors are as for
// objstore.Bucket.Open.
func (b *Bucket) readDataFile(
	ctx context.Context, name block.Name, version string, read func(storage *cloudbucket.Bucket, key string) error,
) error {
	team := b.tables.cached(name.CatalogTable())
	file, err := team.find(ctx, name)
	if err != nil || file.version() != version {
		if team, file, err = b.findCurrent(ctx, name); err != nil {
			return err
		}
	}
	if file.version() != version {
		return replacedError(name)
	}

	err = read(team.storage, objectKey(file.location))
	if errors.Is(err, table.ErrNotFound) {
		return b.unlessReplaced(ctx, name, version, &table.UnreadableError{
			File:   b.Path(objstore.Object{Name: name.String(), Version: version}),
			Reason: fmt.Sprintf("the Iceberg table lists %s, but that is missing or has changed: restore it", file.location),
		})
	}
	return err
}

// findCurrent reloads a block's Iceberg table and finds the block's data file. team is nil if there is no such table.
func (b *Bucket) findCurrent(ctx context.Context, name block.Name) (team *teamTable, file dataFile, err error) {
	if team, err = b.tables.loadIfExists(ctx, name.CatalogTable()); err != nil {
		return nil, dataFile{}, err
	}
	team, err = b.tables.read(ctx, team, func(team *teamTable) (err error) {
		file, err = team.find(ctx, name)
		return err
	})
	return team, file, err
}

// AcquireOwnership implements objstore.Storage. Only the fallback bucket has an owner: table servers can share a
// catalog.
func (s *Storage) AcquireOwnership(ctx context.Context, candidate string) (string, error) {
	return s.outside.AcquireOwnership(ctx, candidate)
}

// TransferOwnership implements objstore.Storage.
func (s *Storage) TransferOwnership(ctx context.Context, from, to string) (string, error) {
	return s.outside.TransferOwnership(ctx, from, to)
}

// Journal implements objstore.Storage. The fallback bucket holds the journal, hidden from the catalog's readers.
func (s *Storage) Journal() objstore.Journal {
	return s.outside.Journal()
}

// Invalidate implements objstore.Catalog.
func (b *Bucket) Invalidate() {
	b.tables.invalidate()
}

// Reload implements objstore.Catalog.
func (b *Bucket) Reload(ctx context.Context, tableName string) {
	if !b.tables.reload(ctx, tableName) {
		b.tables.invalidate() // Otherwise a brief fault, or a canceled call, would be remembered for a minute.
	}
}

// reader reads a data file. If the file is gone, it invalidates the table cache, so that List shows the replacement.
type reader struct {
	objstore.Reader
	tables *tableCache
}

func (r reader) ReadAt(p []byte, offset int64) (int, error) {
	n, err := r.Reader.ReadAt(p, offset)
	if errors.Is(err, table.ErrNotFound) {
		r.tables.invalidate()
	}
	return n, err
}

func mayMatchBlocks(prefix string) bool {
	return strings.HasPrefix(prefix, block.MonthPrefix) || strings.HasPrefix(block.MonthPrefix, prefix)
}

func isInCatalog(version string) bool {
	return strings.HasPrefix(version, versionPrefix)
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

// Identifier implements objstore.Catalog. It identifies the object's Iceberg table even if that table cannot be loaded.
func (b *Bucket) Identifier(object objstore.Object) []string {
	if !isInCatalog(object.Version) && !strings.HasPrefix(object.Version, faultPrefix) {
		return nil
	}
	name, _ := parseBlockName(object.Name)
	return b.tables.identifier(name.CatalogTable())
}

// ListOutside implements objstore.Catalog.
func (b *Bucket) ListOutside(ctx context.Context) ([]objstore.Object, error) {
	return b.fallback.List(ctx, block.MonthPrefix)
}
