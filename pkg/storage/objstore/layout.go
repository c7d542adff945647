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

const (
	// OwnerName is the file in which a bucket records its owner. Deleting it releases the bucket.
	OwnerName = "sidenote-owner"
	// RequestsName is the directory of a table's exchanges. It lies beside [ScoresName], [JournalName] and
	// [OwnerName], so that a recursive read of it finds only requests.
	RequestsName = "requests"
	// ScoresName is the directory of [Storage.Scores].
	ScoresName = "scores"
)

// Storage is everything that a table stores outside its head: two buckets, a journal and an owner. It is safe for
// concurrent use. Errors and deadlines are as for [Bucket].
type Storage interface {
	// Bucket holds the exchanges.
	Bucket
	// Scores returns the bucket of the scores, the same one in each call. It does no I/O. If the exchanges are in a
	// [Catalog], so are the scores.
	Scores() Bucket
	// Journal returns the journal of the table, the same one in each call. It does no I/O.
	Journal() Journal
	// AcquireOwnership makes candidate the owner of the storage if it has none, and returns the owner. The error
	// matches [ErrMisplaced] if the table has any misplaced file.
	AcquireOwnership(ctx context.Context, candidate string) (owner string, err error)
	// TransferOwnership changes the owner to to, if it is from. It returns the resulting owner, or "" if there is none.
	TransferOwnership(ctx context.Context, from, to string) (owner string, err error)
}

// ErrMisplaced means that a table has day= directories beside [RequestsName], where no query, retention or erasure
// would reach their rows.
var ErrMisplaced = errors.New("move the table's day= directories into requests/, " +
	"or name the parent directory if this one is requests/ itself")

// ListFunc lists objects like [Bucket.List], but from the table's root directory instead of requests/.
type ListFunc func(ctx context.Context, prefix string) ([]Object, error)

// CheckNoneMisplaced returns [ErrMisplaced] if a day= directory lies outside [RequestsName]. It fails even if the files
// were also copied into [RequestsName], because an erasure would miss the ones outside.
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
