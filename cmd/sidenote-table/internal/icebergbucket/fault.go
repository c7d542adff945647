/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/sidenote-dev/sidenote/cmd/sidenote-table/internal/cloudbucket"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

const (
	// faultPrefix marks the version of a placeholder object for a table that cannot be loaded. The error text follows.
	faultPrefix = "iceberg-fault:"
	// divertAfter is how long a table must have refused blocks before they go to the fallback bucket. They stay there, so
	// a brief fault must not send them there.
	divertAfter = 5 * time.Minute
)

// faultObject returns a placeholder that stands for one month of an unreadable table in a listing. Opening it fails.
func faultObject(tableName string, month monthRange, fault error) objstore.Object {
	cause := strings.TrimPrefix(fault.Error(), table.ErrUnavailable.Error()+": ")
	name := block.NewCompactedName(tableName, month.start(), "")
	return objstore.Object{Name: name.String(), Version: faultPrefix + cause}
}

// unlessReplaced chooses the error for a failed read of a block. It returns table.ErrNotFound if the catalog no longer
// lists this version of the block. Otherwise it returns fault, the original error.
func (b *Bucket) unlessReplaced(ctx context.Context, name block.Name, version string, fault error) error {
	_, current, err := b.findCurrent(ctx, name)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil && current.version() != version:
		return replacedError(name)
	default:
		return fault
	}
}

// Diverted implements objstore.Catalog.
func (b *Bucket) Diverted() uint64 {
	return b.diverted.Load()
}

// divertIfIsolated stores a flush's blocks in the fallback bucket if their table keeps failing while another works.
// Otherwise one team's broken table would stall the flush for all teams. In a general outage, it returns cause.
func (b *Bucket) divertIfIsolated(ctx context.Context, tableName string, uploads []*upload, cause error) error {
	if _, isCallersFault := table.AsUnreadable(cause); isCallersFault || ctx.Err() != nil {
		return cause
	}
	since, _ := b.failingSince.LoadOrStore(tableName, b.now())
	if b.now().Sub(since.(time.Time)) < divertAfter || !b.hasWorkingTable(ctx) {
		return cause
	}
	for _, u := range uploads {
		if err := b.createInFallback(ctx, u); err != nil {
			return errors.Join(cause, err)
		}
		b.diverted.Add(1)
		b.logger.Error("stored a block outside the catalog, because its Iceberg table keeps failing",
			zap.String("table", tableName), zap.Stringer("block", u.name), zap.Error(cause))
	}
	return nil
}

func (b *Bucket) createInFallback(ctx context.Context, u *upload) error {
	err := b.fallback.Create(ctx, u.Name, u.Write)
	u.isCommitted, u.isTaken = err == nil, errors.Is(err, table.ErrConflict)
	if u.isPending() {
		return err
	}
	return nil
}

// fallbackVersion returns the version of a block in the fallback bucket, or "" if the block is not there.
func (b *Bucket) fallbackVersion(ctx context.Context, name block.Name) (string, error) {
	objects, err := b.fallback.List(ctx, name.String())
	if err != nil || len(objects) == 0 || objects[0].Name != name.String() {
		return "", err
	}
	return objects[0].Version, nil
}

// hasWorkingTable reports whether some table without failed writes is readable now, which rules out a general outage.
func (b *Bucket) hasWorkingTable(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, cloudbucket.RequestTimeout)
	defer cancel()
	tables, _, err := b.tables.all(ctx)
	return err == nil && slices.ContainsFunc(tables, func(other *teamTable) bool {
		if _, isFailing := b.failingSince.Load(other.name); isFailing {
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

// deleteCopies deletes the fallback bucket's duplicates of blocks that are about to leave a table, or their rows would
// reappear. A duplicate arises if a commit seemed to fail but took effect, and the block was stored again.
func (b *Bucket) deleteCopies(ctx context.Context, versions map[block.Name]string) error {
	directories := map[string]bool{}
	for name := range versions {
		directories[name.Directory()] = true
	}
	for directory := range directories {
		objects, err := b.fallback.List(ctx, directory)
		if err != nil {
			return err
		}
		for _, object := range objects {
			if name, _ := parseBlockName(object.Name); !isInCatalog(versions[name]) {
				continue
			}
			if err := b.fallback.Delete(ctx, object); err != nil {
				return err
			}
		}
	}
	return nil
}
