/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package objstore

import (
	"context"
	"errors"
	"fmt"
)

// ErrMisplaced means that a table has day= directories beside [RequestsName], where no query, retention or erasure
// would reach their rows.
var ErrMisplaced = errors.New("move the table's day= directories into requests/, " +
	"or name the parent directory if this one is requests/ itself")

// ListFunc is like [Bucket.List] for the parent of [RequestsName].
type ListFunc func(ctx context.Context, prefix string) ([]Object, error)

// CheckNoneMisplaced returns [ErrMisplaced] if a day= directory lies outside [RequestsName]. An owner must refuse even
// a copy, because an erasure would leave the copy behind.
func CheckNoneMisplaced(ctx context.Context, list ListFunc) error {
	misplaced, err := list(ctx, "day=")
	if err == nil && len(misplaced) > 0 {
		return fmt.Errorf("found %s: %w", misplaced[0].Name, ErrMisplaced)
	}
	return err
}

// CheckNoneHidden returns [ErrMisplaced] if a file in a day= directory outside [RequestsName] has no copy inside, so
// that a query would miss its rows.
func CheckNoneHidden(ctx context.Context, list ListFunc) error {
	misplaced, err := list(ctx, "day=")
	if err != nil {
		return err
	}
	for _, object := range misplaced {
		copies, err := list(ctx, RequestsName+"/"+object.Name)
		if err != nil {
			return err
		}
		if len(copies) == 0 {
			return fmt.Errorf("found %s: %w", object.Name, ErrMisplaced)
		}
	}
	return nil
}
