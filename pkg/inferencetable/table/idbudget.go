/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

// These limits leave room for the IDs of one more row, and for the other parameters of a query. The API of a table server
// takes the 10,000 parameters that net/url parses, in 8 MiB, and escaping can triple the length of an ID.
const (
	maxQueryIDs     = 8192
	maxQueryIDBytes = 2 << 20
)

// IDBudget tells when a batch of rows has as many IDs as [Filter.IDs] can take to a table server. The zero value is an
// empty batch.
type IDBudget struct {
	count, bytes int
}

// Add counts the IDs of one row.
func (b *IDBudget) Add(ids ...string) {
	b.count += len(ids)
	for _, id := range ids {
		b.bytes += len(id)
	}
}

// IsSpent reports whether the next row belongs in another query.
func (b *IDBudget) IsSpent() bool {
	return b.count >= maxQueryIDs || b.bytes >= maxQueryIDBytes
}
