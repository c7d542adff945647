/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package icebergbucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	icebergtable "github.com/apache/iceberg-go/table"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/block"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/storage/objstore"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// Commit implements objstore.Catalog. Objects of c.Removed that are in the fallback bucket are deleted only after the
// commit, so the added block must supersede them (see [block.Superseded]). If the error matches table.ErrUnavailable,
// the commit may have taken effect.
func (b *Bucket) Commit(ctx context.Context, c objstore.Change) error {
	var uploads []*upload
	for _, added := range c.Added {
		if err := objstore.ValidateName(added.Name); err != nil {
			return err
		}
		name, err := block.ParseName(added.Name)
		if err != nil {
			return err
		}
		uploads = append(uploads, &upload{Upload: added, name: name})
	}
	defer func() {
		for _, u := range uploads {
			isStored := u.isCommitted || (u.isTaken && len(c.Removed) == 0)
			if isStored && u.OnStored != nil {
				u.OnStored()
			}
		}
	}()

	switch {
	case len(c.Removed) == 0:
		return b.flush(ctx, uploads)
	case len(uploads) == 1:
		return b.merge(ctx, uploads[0], c.Removed)
	default:
		return fmt.Errorf("a change that removes objects must add one, not %d", len(uploads))
	}
}

func (b *Bucket) flush(ctx context.Context, uploads []*upload) error {
	byTable := map[string][]*upload{}
	for _, u := range uploads {
		byTable[u.name.CatalogTable()] = append(byTable[u.name.CatalogTable()], u)
	}
	tableNames := slices.Sorted(maps.Keys(byTable))
	hasLargeUpload := func(tableName string) bool { return slices.ContainsFunc(byTable[tableName], (*upload).IsLarge) }
	errs := objstore.RunUploads(ctx, maxConcurrentRequests, tableNames, hasLargeUpload, func(tableName string) error {
		return b.flushTable(ctx, tableName, byTable[tableName])
	})
	for _, err := range errs {
		if _, isCallersFault := table.AsUnreadable(err); isCallersFault || errors.Is(err, ctx.Err()) {
			return err
		}
	}
	if len(errs) > 1 {
		return fmt.Errorf("%d Iceberg tables have failed, the first with: %w", len(errs), errs[0])
	}
	return errors.Join(errs...)
}

func (b *Bucket) flushTable(ctx context.Context, tableName string, uploads []*upload) error {
	c := change{operation: icebergtable.OpAppend}
	for _, u := range uploads {
		switch version, err := b.fallbackVersion(ctx, u.name); {
		case err != nil:
			return err
		case version == "":
			c.uploads = append(c.uploads, u)
		default:
			// An earlier attempt stored this block in the fallback bucket, so finish it there instead of duplicating it.
			if err := b.createInFallback(ctx, u); err != nil {
				return err
			}
		}
	}
	if len(c.uploads) == 0 {
		return nil
	}

	team, err := b.loadOrCreateTable(ctx, tableName)
	if err == nil {
		err = b.apply(ctx, team, c)
	}
	if err != nil {
		return b.divertIfIsolated(ctx, tableName, c.pending(), err)
	}
	b.failingSince.Delete(tableName)
	return nil
}

// merge replaces inputs with the merged block in one commit. It never uses the fallback bucket for that block, because
// other engines and servers would miss it.
func (b *Bucket) merge(ctx context.Context, merged *upload, inputs []objstore.Object) error {
	c := change{operation: icebergtable.OpReplace, uploads: []*upload{merged}, removed: map[block.Name]string{}}
	var diverted []objstore.Object
	for _, input := range inputs {
		name, err := block.ParseName(input.Name)
		if err != nil {
			return err
		}
		c.removed[name] = input.Version
		if !isInCatalog(input.Version) {
			diverted = append(diverted, input)
		}
	}
	// Rows from the fallback bucket are new to the Iceberg table. A commit that includes any must not use the "replace"
	// operation, because incremental readers skip such commits.
	if len(diverted) == len(inputs) {
		c.operation = icebergtable.OpAppend
	} else if len(diverted) > 0 {
		c.operation = icebergtable.OpOverwrite
	}

	team, err := b.loadOrCreateTable(ctx, merged.name.CatalogTable())
	if err != nil {
		return err
	}
	if err := b.apply(ctx, team, c); err != nil {
		return err
	}
	for _, input := range diverted {
		if err := b.fallback.Delete(ctx, input); err != nil {
			// Do not wrap err: table.ErrConflict would tell the caller that the merge did not happen.
			return unavailable(fmt.Errorf("delete %s after its merge: %s", input.Name, err.Error()))
		}
	}
	return nil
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
	u := newUpload(name, write)
	if err := b.flush(ctx, []*upload{u}); err != nil || !u.isTaken {
		return err
	}
	return conflictError(name)
}

// Replace implements objstore.Bucket.
func (b *Bucket) Replace(ctx context.Context, object objstore.Object, write func(io.Writer) error) error {
	name, isBlock := parseBlockName(object.Name)
	if !isBlock || !isInCatalog(object.Version) {
		return b.fallback.Replace(ctx, object, write)
	}
	team, err := b.tables.loadIfExists(ctx, name.CatalogTable())
	if err != nil {
		return err
	}
	if team == nil {
		return conflictError(name)
	}
	return b.apply(ctx, team, change{
		operation: icebergtable.OpOverwrite,
		uploads:   []*upload{newUpload(name, write)},
		removed:   map[block.Name]string{name: object.Version},
	})
}

// Delete implements objstore.Bucket. If the name no longer exists because another server or engine may have merged the
// file, the error matches table.ErrConflict, so that an erasure looks for the rows again.
func (b *Bucket) Delete(ctx context.Context, object objstore.Object) error {
	name, isBlock := parseBlockName(object.Name)
	if !isBlock {
		return b.fallback.Delete(ctx, object)
	}
	if !isInCatalog(object.Version) {
		return b.deleteInFallback(ctx, name, object)
	}

	team, err := b.tables.loadIfExists(ctx, name.CatalogTable())
	if err != nil || team == nil {
		return err
	}
	c := change{operation: icebergtable.OpDelete, removed: map[block.Name]string{name: object.Version}}
	if err := b.apply(ctx, team, c); !errors.Is(err, table.ErrConflict) {
		return err
	}

	if team, err = b.tables.load(ctx, team.name); err != nil {
		return err
	}
	_, err = b.tables.read(ctx, team, func(team *teamTable) error {
		files, err := team.list(ctx, "")
		if slices.ContainsFunc(files, func(file dataFile) bool { return file.mayHaveRows(name) }) {
			return conflictError(name)
		}
		return err
	})
	return err
}

// deleteInFallback deletes a block from the fallback bucket. It returns table.ErrConflict if its table lists a copy.
func (b *Bucket) deleteInFallback(ctx context.Context, name block.Name, object objstore.Object) error {
	if err := b.fallback.Delete(ctx, object); err != nil {
		return err
	}
	team := b.tables.cached(name.CatalogTable())
	_, err := b.tables.read(ctx, team, func(team *teamTable) error {
		current, err := team.find(ctx, name)
		if current.exists() {
			return conflictError(name)
		}
		return err
	})
	return err
}

// mayHaveRows reports whether f may contain rows of source, either as that block or as the result of a merge.
func (f dataFile) mayHaveRows(source block.Name) bool {
	name, _ := parseBlockName(f.name)
	mayBeMerged := name.Kind() == block.KindMerged || name.Kind() == block.KindCompacted
	mayIncludeSource := mayBeMerged && name.TimeRange().Overlaps(source.TimeRange())
	return name == source || mayIncludeSource
}
