/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
)

// maxParallelUploads is how many objects [Add] sends to a [Remote] at once. It writes to other buckets in order.
const maxParallelUploads = 16

// Add stores new objects, in one step for each table if the bucket is a [Catalog]. An upload whose name is taken
// counts as stored, because an earlier attempt has stored it. One upload's failure does not stop the others.
func Add(ctx context.Context, bucket Bucket, uploads []Upload) error {
	if catalog, isCatalog := bucket.(Catalog); isCatalog {
		return catalog.Commit(ctx, Change{Added: uploads})
	}

	limit := 1
	if _, isRemote := bucket.(Remote); isRemote {
		limit = maxParallelUploads
	}
	var storedMu sync.Mutex
	errs := RunUploads(ctx, limit, uploads, Upload.IsLarge, func(upload Upload) error {
		if err := bucket.Create(ctx, upload.Name, upload.Write); err != nil && !errors.Is(err, table.ErrConflict) {
			return fmt.Errorf("write %s: %w", upload.Name, err)
		}
		if upload.OnStored != nil {
			storedMu.Lock()
			defer storedMu.Unlock()
			upload.OnStored()
		}
		return nil
	})
	return errors.Join(append(errs, ctx.Err())...)
}

// RunUploads calls store for up to limit items at once, of which at most one is large. It returns the errors in the
// order of the items. An item that has not begun when ctx ends fails with the error of ctx.
func RunUploads[T any](ctx context.Context, limit int, items []T, isLarge func(T) bool, store func(T) error) []error {
	errs := make([]error, len(items))
	largeSlot := make(chan struct{}, 1)
	var group errgroup.Group
	group.SetLimit(limit)
	for i, item := range items {
		group.Go(func() error {
			if isLarge(item) {
				largeSlot <- struct{}{}
				defer func() { <-largeSlot }()
			}
			if errs[i] = ctx.Err(); errs[i] == nil {
				errs[i] = store(item)
			}
			return nil
		})
	}
	_ = group.Wait() // The errors are in errs.
	return slices.DeleteFunc(errs, func(err error) bool { return err == nil })
}

// Swap replaces one or more objects with a new one. The error matches table.ErrConflict if the name is taken, or if one
// of the old objects has changed. Nobody else may be changing those through this bucket.
//
// Unless the bucket is a [Catalog], Swap stores the new object and then deletes the old ones. After an error, both
// can exist.
func Swap(ctx context.Context, bucket Bucket, old []Object, name string, write func(io.Writer) error) error {
	if catalog, isCatalog := bucket.(Catalog); isCatalog {
		return catalog.Commit(ctx, Change{Added: []Upload{{Name: name, Write: write}}, Removed: old})
	}

	err := bucket.Create(ctx, name, func(w io.Writer) error {
		if err := write(w); err != nil {
			return err
		}
		return checkUnchanged(ctx, bucket, old)
	})
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	for _, object := range old {
		if err := bucket.Delete(ctx, object); err != nil {
			return fmt.Errorf("delete %s: %w", object.Name, err)
		}
	}
	return nil
}

func checkUnchanged(ctx context.Context, bucket Bucket, objects []Object) error {
	for _, object := range objects {
		reader, err := bucket.Open(ctx, object)
		if errors.Is(err, table.ErrNotFound) {
			return fmt.Errorf("%s has changed: %w", object.Name, table.ErrConflict)
		}
		if err != nil {
			return fmt.Errorf("check %s: %w", object.Name, err)
		}
		_ = reader.Close() // The file was only read, so an error loses nothing.
	}
	return nil
}
