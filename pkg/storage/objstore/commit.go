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

// Commit applies a change to any bucket. Unless that is a [Committer], it takes several steps: it stores the uploads,
// and then deletes the removed objects. After an error, both can exist. Nobody else may be changing the removed objects
// through this bucket.
func Commit(ctx context.Context, bucket Bucket, change Change) error {
	if committer, canCommit := bucket.(Committer); canCommit {
		return committer.Commit(ctx, change)
	}

	var errs []error
	for _, upload := range change.Added {
		err := bucket.Create(ctx, upload.Name, func(w io.Writer) error {
			if err := upload.Write(w); err != nil {
				return err
			}
			return checkUnchanged(ctx, bucket, change.Removed)
		})
		isRetry := len(change.Removed) == 0 && errors.Is(err, table.ErrConflict)
		if err != nil && !isRetry {
			errs = append(errs, fmt.Errorf("write %s: %w", upload.Name, err))
		} else if upload.OnStored != nil {
			upload.OnStored()
		}
		if ctx.Err() != nil {
			return errors.Join(append(errs, ctx.Err())...)
		}
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}

	for _, object := range change.Removed {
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
		_ = reader.Close() // Nothing was written.
	}
	return nil
}
