/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package rowset

import (
	"context"

	"github.com/cespare/xxhash/v2"

	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table"
	"github.com/sidenote-dev/sidenote/pkg/inferencetable/table/search"
)

// IndexedRowSet is a [RowSet] with an index, which rowfilter.Matcher.Select uses to read fewer rows.
type IndexedRowSet interface {
	RowSet
	// Candidates narrows a selection to the rows that the index cannot rule out.
	Candidates(ctx context.Context, rows Selection, lookup Lookup) (Selection, error)
}

// Lookup describes the words or the IDs to find in a block's index. It has either Terms or IDHashes.
type Lookup struct {
	// Terms must each occur in one of [table.SearchedColumns].
	Terms search.Terms
	// IDHashes holds the [HashID] of each wanted ID or [PresenceID]. A row is a candidate if it matches any of them.
	IDHashes map[uint32]bool
	// HasFoldedUser is set if one of the IDs is a user's in the form of [table.FoldValue], which older indexes lack.
	HasFoldedUser bool
}

// NewIDLookup returns a Lookup that matches any of the IDs. It hashes them once, for reuse across indexes.
func NewIDLookup(ids ...string) Lookup {
	hashes := make(map[uint32]bool, len(ids))
	for _, id := range ids {
		hashes[HashID(id)] = true
	}
	return Lookup{IDHashes: hashes}
}

// PresenceID returns a pseudo-ID under which the index records that a column is set, or NULL, in some rows. A real ID
// with the same text only causes a needless scan.
func PresenceID(column *table.Column, isSet bool) string {
	if isSet {
		return column.Name + " is set"
	}
	return column.Name + " is null"
}

// HashID returns the hash under which a block's index stores an ID. Changing it requires a new index version.
func HashID(id string) uint32 {
	return uint32(xxhash.Sum64String(id))
}
