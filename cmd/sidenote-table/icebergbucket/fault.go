/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/cloudbucket"
	"github.com/sidenote-dev/sidenote/pkg/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/table"
)

const (
	// faultPrefix begins the version of the object that stands for a table that cannot be loaded. The cause follows.
	faultPrefix = "iceberg-fault:"
	// divertAfter is how long a table must have refused blocks before they go to the fallback bucket. They stay there, so
	// a brief fault must not send them there.
	divertAfter = 5 * time.Minute
)

// faultObject has the name of a compacted file, which can have any of the table's rows.
func faultObject(tableName string, fault error) objstore.Object {
	cause := strings.TrimPrefix(fault.Error(), table.ErrUnavailable.Error()+": ")
	return objstore.Object{Name: block.NewCompactedName(tableName, time.Time{}, "").String(), Version: faultPrefix + cause}
}

// unlessReplaced returns a fault of an object, unless the cause may be that another process has just replaced and
// purged it.
func (b *Bucket) unlessReplaced(ctx context.Context, name block.Name, version string, fault error) error {
	team, err := b.tables.loadIfExists(ctx, name.CatalogTable())
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil && team.currentVersion(name) != version:
		return replacedError(name)
	default:
		return fault
	}
}

// failureLog remembers since when each table has refused all new blocks. It is safe for concurrent use.
type failureLog struct {
	mu    sync.Mutex
	since map[string]time.Time
}

// record returns for how long the table has been failing.
func (l *failureLog) record(tableName string, now time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.since == nil {
		l.since = map[string]time.Time{}
	}
	if _, isFailing := l.since[tableName]; !isFailing {
		l.since[tableName] = now
	}
	return now.Sub(l.since[tableName])
}

func (l *failureLog) clear(tableName string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.since, tableName)
}

func (l *failureLog) has(tableName string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, isFailing := l.since[tableName]
	return isFailing
}

// Diverted implements objstore.Diverter.
func (b *Bucket) Diverted() uint64 {
	return b.diverted.Load()
}

// divertIfIsolated stores a block in the fallback bucket if its table keeps failing while another one works. Otherwise
// one team would keep the rows of all teams in the head. In a general outage it returns the cause.
func (b *Bucket) divertIfIsolated(
	ctx context.Context, name block.Name, write func(io.Writer) error, cause error,
) error {
	if _, isCallersFault := table.AsUnreadable(cause); isCallersFault || ctx.Err() != nil {
		return cause
	}
	if b.failures.record(name.CatalogTable(), b.now()) < divertAfter || !b.hasWorkingTable(ctx) {
		return cause
	}
	if err := b.fallback.Create(ctx, name.String(), write); err != nil {
		return errors.Join(cause, err)
	}
	b.diverted.Add(1)
	b.logger.Error("stored a block outside the catalog, because its Iceberg table keeps failing",
		zap.String("table", name.CatalogTable()), zap.Stringer("block", name), zap.Error(cause))
	return nil
}

// hasWorkingTable reports whether the catalog and the storage answer now for a table that has not refused a block.
func (b *Bucket) hasWorkingTable(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, cloudbucket.RequestTimeout)
	defer cancel()
	tables, _, err := b.tables.all(ctx)
	return err == nil && slices.ContainsFunc(tables, func(other *teamTable) bool {
		if b.failures.has(other.name) {
			return false
		}
		team, err := b.tables.load(ctx, other.name)
		if err != nil || team.CurrentSnapshot() == nil {
			return false
		}
		manifestList, err := team.storage.OpenCurrent(ctx, objectKey(team.CurrentSnapshot().ManifestList))
		return err == nil && manifestList.Close() == nil
	})
}

// withoutCopies removes the objects of the fallback bucket that a table has too. A block is in both if it was diverted
// although an earlier commit had taken effect.
func withoutCopies(objects []objstore.Object, tables []*teamTable) []objstore.Object {
	return slices.DeleteFunc(objects, func(object objstore.Object) bool {
		return slices.ContainsFunc(tables, func(team *teamTable) bool { return team.locations[object.Name] != "" })
	})
}

// deleteCopy deletes what withoutCopies hides, which must not outlive a change of the block.
func (b *Bucket) deleteCopy(ctx context.Context, team *teamTable, name block.Name) error {
	if team.currentLocation(name) == "" {
		return nil
	}
	objects, err := b.fallback.List(ctx, name.String())
	if err != nil || len(objects) == 0 || objects[0].Name != name.String() {
		return err
	}
	return b.fallback.Delete(ctx, objects[0])
}
