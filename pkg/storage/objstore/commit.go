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

	"github.com/sidenote-dev/sidenote/pkg/table"
)

// Add stores new objects, in one step for each table if the bucket is a [Committer]. An upload whose name is taken
// counts as stored, because an earlier attempt has stored it. One upload's failure does not stop the others.
func Add(ctx context.Context, bucket Bucket, uploads []Upload) error {
	if committer, canCommit := bucket.(Committer); canCommit {
		return committer.Commit(ctx, Change{Added: uploads})
	}

	var errs []error
	for _, upload := range uploads {
		err := bucket.Create(ctx, upload.Name, upload.Write)
		if err != nil && !errors.Is(err, table.ErrConflict) {
			errs = append(errs, fmt.Errorf("write %s: %w", upload.Name, err))
		} else if upload.OnStored != nil {
			upload.OnStored()
		}
		if ctx.Err() != nil {
			return errors.Join(append(errs, ctx.Err())...)
		}
	}
	return errors.Join(errs...)
}

// Swap replaces one or more objects with a new one. The error matches table.ErrConflict if the name is taken, or if one
// of the old objects has changed. Nobody else may be changing those through this bucket.
//
// Unless the bucket is a [Committer], Swap stores the new object and then deletes the old ones. After an error, both
// can exist.
func Swap(ctx context.Context, bucket Bucket, old []Object, name string, write func(io.Writer) error) error {
	if committer, canCommit := bucket.(Committer); canCommit {
		return committer.Commit(ctx, Change{Added: []Upload{{Name: name, Write: write}}, Removed: old})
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
