/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/apache/iceberg-go/catalog"
	"github.com/apache/iceberg-go/io/gocloud/blobfs"
	icebergtable "github.com/apache/iceberg-go/table"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
)

const (
	// refreshInterval is how long the commits of other processes can go unnoticed.
	refreshInterval = time.Minute
	// retryInterval is how long a failed refresh is remembered.
	retryInterval = 5 * time.Second
	// credentialsMaxAge is how long the credentials that a catalog vends are used. They expire.
	credentialsMaxAge     = 10 * time.Minute
	maxConcurrentRequests = 16
)

var errUnmanaged = errors.New("this Iceberg table exists and is not managed by Sidenote: use another namespace")

// teamTable is the Iceberg table of one team at one moment. It is immutable.
type teamTable struct {
	*icebergtable.Table
	name      string
	manifests []manifest

	// storage is the cloud bucket that stores the data files.
	storage     *cloudbucket.Bucket
	connectedAt time.Time
}

// snapshotID returns the ID of the current snapshot, or 0 if there is none yet.
func (t *teamTable) snapshotID() int64 {
	if snapshot := t.CurrentSnapshot(); snapshot != nil {
		return snapshot.SnapshotID
	}
	return 0
}

// tableCache loads the tables of a namespace, and remembers the newest state of each.
type tableCache struct {
	catalog   Catalog
	namespace []string
	now       func() time.Time
	refreshes singleflight.Group

	mu      sync.Mutex
	entries map[string]cacheEntry
	// loads counts the table loads that have begun, to give each a sequence number.
	loads uint64
	// generation counts invalidations. A refresh that began before an invalidation does not make the cache fresh.
	generation int
	freshUntil time.Time
	refreshErr error
}

type cacheEntry struct {
	// table is the last loaded state of the Iceberg table, or nil if the table does not exist.
	table *teamTable
	// load is a sequence number, so that a slow load cannot overwrite the result of a later load.
	load uint64
	// fault is why the last refresh could not load the table. table is then its last known state, if there is one.
	fault error
}

func (c *tableCache) identifier(name string) icebergtable.Identifier {
	return append(slices.Clone(c.namespace), name)
}

// cached returns the last known state of a table, or nil.
func (c *tableCache) cached(name string) *teamTable {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.entries[name].table
}

// invalidate makes the next call of [tableCache.all] reload from the catalog.
func (c *tableCache) invalidate() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.generation++
	c.freshUntil = time.Time{}
}

// all returns the tables that Sidenote manages, and the error of each table that cannot be loaded. It fails only if the
// catalog does not list its tables.
func (c *tableCache) all(ctx context.Context) ([]*teamTable, map[string]error, error) {
	if err := c.refreshIfStale(ctx); err != nil {
		return nil, nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var tables []*teamTable
	faults := map[string]error{}
	for name, entry := range c.entries {
		switch {
		case entry.fault != nil:
			faults[name] = entry.fault
		case entry.table != nil:
			tables = append(tables, entry.table)
		}
	}
	return tables, faults, nil
}

// read calls use with team. If another process has expired that snapshot meanwhile, it reloads the table and retries.
// It returns the table state that it used last.
func (c *tableCache) read(ctx context.Context, team *teamTable, use func(*teamTable) error) (*teamTable, error) {
	for attempt := 1; ; attempt++ {
		err := use(team)
		if !errors.Is(err, errMetadataMissing) || attempt == maxCommitAttempts {
			return team, err
		}
		newer, loadErr := c.load(ctx, team.name)
		if loadErr != nil || newer.MetadataLocation() == team.MetadataLocation() {
			return team, err
		}
		team = newer
	}
}

// collect calls list for all tables in parallel, and concatenates the results. It also returns, by name, the error of
// each table that could not be loaded or listed.
func collect[T any](
	ctx context.Context, c *tableCache, list func(*teamTable) ([]T, error),
) ([]T, map[string]error, error) {
	tables, faults, err := c.all(ctx)
	if err != nil {
		return nil, nil, err
	}
	results, errs := make([][]T, len(tables)), make([]error, len(tables))
	var group errgroup.Group
	group.SetLimit(maxConcurrentRequests)
	for i, team := range tables {
		group.Go(func() error {
			_, errs[i] = c.read(ctx, team, func(team *teamTable) (err error) {
				results[i], err = list(team)
				return err
			})
			return ctx.Err()
		})
	}
	if err := group.Wait(); err != nil {
		return nil, nil, unavailable(err)
	}
	for i, err := range errs {
		if err != nil {
			results[i], faults[tables[i].name] = nil, err
		}
	}
	return slices.Concat(results...), faults, nil
}

// inParallel calls call for several keys at a time, and returns the result of each.
func inParallel[K comparable, V any](keys []K, call func(K) V) map[K]V {
	results := make(map[K]V, len(keys))
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(maxConcurrentRequests)
	for _, key := range keys {
		group.Go(func() error {
			result := call(key)
			mu.Lock()
			defer mu.Unlock()
			results[key] = result
			return nil
		})
	}
	_ = group.Wait() // No call returns an error.
	return results
}

// refreshIfStale reloads all tables if the cache has expired. Callers share one reload, which they cannot cancel.
func (c *tableCache) refreshIfStale(ctx context.Context) error {
	c.mu.Lock()
	isFresh, err, generation := c.now().Before(c.freshUntil), c.refreshErr, c.generation
	c.mu.Unlock()
	if isFresh {
		return err
	}

	done := c.refreshes.DoChan(strconv.Itoa(generation), func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cloudbucket.RequestTimeout)
		defer cancel()
		err := c.loadAll(ctx)
		c.recordRefresh(generation, err)
		return nil, err
	})
	select {
	case result := <-done:
		return result.Err
	case <-ctx.Done():
		return unavailable(ctx.Err())
	}
}

func (c *tableCache) recordRefresh(generation int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if generation != c.generation {
		return
	}
	c.refreshErr = err
	c.freshUntil = c.now().Add(refreshInterval)
	hasFault := func(entry cacheEntry) bool { return entry.fault != nil }
	if err != nil || slices.ContainsFunc(slices.Collect(maps.Values(c.entries)), hasFault) {
		c.freshUntil = c.now().Add(retryInterval)
	}
}

func (c *tableCache) loadAll(ctx context.Context) error {
	c.mu.Lock()
	before := maps.Clone(c.entries)
	c.mu.Unlock()

	var names []string
	for identifier, err := range c.catalog.ListTables(ctx, c.namespace) {
		if errors.Is(err, catalog.ErrNoSuchNamespace) {
			break
		}
		if err != nil {
			return unavailable(fmt.Errorf("list Iceberg tables: %w", err))
		}
		names = append(names, catalog.TableNameFromIdent(identifier))
	}
	for name, entry := range before {
		if !slices.Contains(names, name) {
			c.store(name, cacheEntry{load: entry.load})
		}
	}

	inParallel(names, func(name string) bool { return c.reload(ctx, name) })
	return nil
}

// reload loads a table, and stores a failure as the table's fault.
func (c *tableCache) reload(ctx context.Context, name string) (isLoaded bool) {
	load, previous := c.beginLoad(name)
	if _, err := c.loadIfExists(ctx, name); err != nil && !errors.Is(err, errUnmanaged) {
		c.store(name, cacheEntry{table: previous, load: load, fault: err})
		return false
	}
	return true
}

func (c *tableCache) beginLoad(name string) (uint64, *teamTable) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.loads++
	return c.loads, c.entries[name].table
}

// load returns the current state of a table that is known to exist.
func (c *tableCache) load(ctx context.Context, name string) (*teamTable, error) {
	team, err := c.loadIfExists(ctx, name)
	if err == nil && team == nil {
		return nil, fmt.Errorf("load Iceberg table %s: %w", name, catalog.ErrNoSuchTable)
	}
	return team, err
}

// loadIfExists returns the current state of a table, or nil if there is none.
func (c *tableCache) loadIfExists(ctx context.Context, name string) (*teamTable, error) {
	team, err := c.loadOnce(ctx, name)
	if errors.Is(err, errMetadataMissing) {
		// Retry once, because another process may have expired the snapshot just after the catalog answered.
		return c.loadOnce(ctx, name)
	}
	return team, err
}

func (c *tableCache) loadOnce(ctx context.Context, name string) (*teamTable, error) {
	ctx, cancel := objstore.WithIdleTimeout(ctx, cloudbucket.RequestTimeout)
	defer cancel()
	load, previous := c.beginLoad(name)
	entry := cacheEntry{load: load}

	loaded, err := cloudbucket.Send(ctx, func() (*icebergtable.Table, error) {
		return c.catalog.LoadTable(ctx, c.identifier(name))
	})
	switch {
	case errors.Is(err, catalog.ErrNoSuchTable), errors.Is(err, catalog.ErrNoSuchNamespace):
		c.store(name, entry)
		return nil, nil
	case err == nil && loaded.Properties()[managedProperty] == "":
		c.store(name, entry)
		return nil, fmt.Errorf("%s: %w", name, errUnmanaged)
	case err == nil:
		entry.table, err = c.newTeamTable(ctx, name, loaded, previous)
	}
	if err != nil {
		return nil, unavailable(fmt.Errorf("load Iceberg table %s: %w", name, err))
	}
	c.store(name, entry)
	return entry.table, nil
}

func (c *tableCache) store(name string, entry cacheEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if entry.load >= c.entries[name].load {
		c.entries[name] = entry
	}
}

// newTeamTable wraps a loaded table. If previous is the same table, it reuses its manifests, and also its storage
// client unless that has reached credentialsMaxAge. previous may be nil.
func (c *tableCache) newTeamTable(
	ctx context.Context, name string, loaded *icebergtable.Table, previous *teamTable,
) (*teamTable, error) {
	team := &teamTable{Table: loaded, name: name}
	isSameTable := previous != nil && previous.Metadata().TableUUID() == loaded.Metadata().TableUUID() &&
		previous.Location() == loaded.Location()
	if isSameTable {
		team.storage = previous.storage
		team.connectedAt = previous.connectedAt
	}
	if !isSameTable || c.now().Sub(team.connectedAt) >= credentialsMaxAge {
		if err := c.connect(ctx, team); err != nil {
			return nil, err
		}
	}

	if loaded.CurrentSnapshot() == nil {
		return team, nil
	}
	if isSameTable {
		team.manifests = previous.manifests
		if previous.snapshotID() == team.snapshotID() {
			return team, nil
		}
	}
	var err error
	if team.manifests, err = team.readManifestLists(ctx, team.manifests, *loaded.CurrentSnapshot()); err != nil {
		return nil, err
	}
	return team, nil
}

// connect creates or renews a table's bucket client, with the credentials that the catalog supplied.
func (c *tableCache) connect(ctx context.Context, team *teamTable) error {
	// The client outlives this call, and Google's SDK keeps this context to request tokens.
	fileIO, err := team.FS(context.WithoutCancel(ctx))
	if err != nil {
		return err
	}
	cloud, isCloud := fileIO.(*blobfs.FileIO)
	location, err := url.Parse(team.Location())
	if !isCloud || err != nil {
		return fmt.Errorf("the catalog stores it at %s, which is not a bucket: use another warehouse", team.Location())
	}

	team.connectedAt = c.now()
	if team.storage == nil {
		team.storage = cloudbucket.New(cloud.Bucket, location)
	} else {
		team.storage.SetClient(cloud.Bucket)
	}
	return nil
}
