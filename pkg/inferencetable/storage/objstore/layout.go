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
	// matches [ErrLayout] if the table has files of another layout.
	AcquireOwnership(ctx context.Context, candidate string) (owner string, err error)
	// TransferOwnership changes the owner to to, if it is from. It returns the resulting owner, or "" if there is none.
	TransferOwnership(ctx context.Context, from, to string) (owner string, err error)
}

// ErrLayout means that a table has files where no query, retention or erasure would reach their rows.
var ErrLayout = errors.New("unsupported layout")

// ListFunc lists objects like [Bucket.List], but from the table's root directory instead of requests/.
type ListFunc func(ctx context.Context, prefix string) ([]Object, error)

// CheckLayout returns [ErrLayout] for a month= directory outside [RequestsName].
func CheckLayout(ctx context.Context, list ListFunc) error {
	found, err := list(ctx, "month=")
	if err != nil || len(found) == 0 {
		return err
	}
	return fmt.Errorf("%w: found %s: move the month= directories into requests/, "+
		"or name the parent directory if this is requests/ itself", ErrLayout, found[0].Name)
}
