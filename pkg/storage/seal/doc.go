/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package seal defines the signed records that prove which rows an inference table has stored and removed.
//
// Each signing key has one [Chain] of seals in the bucket, in which a seal names the hash of the one before it. Seals
// are only ever created, and deleted when they expire. They hold no personal data.
//
//	seals/KEY-ID/SEQUENCE.seal
//
// A file begins with a signed note that has the [Header]. The hashes of rows and of Parquet files follow it. They are
// divided into groups by day, and the header has the hash of each group, so a reader can check one day without reading
// the others. docs/reference/table-format.md specifies the bytes.
//
// # What the seals of a table say
//
// Entries are matched by their hashes, over all chains of a table: one server can erase what another has sealed. A seal
// does not say which file a row is in, because compaction moves rows.
//
//   - A row belongs in the table if a flush lists it, and no erasure or retention does. Several seals can list the same
//     row, as after two servers have erased it at once. That means no more than one.
//   - A removal lists rows as they were found. So if no flush has the hash of such an entry, the row had been altered
//     (a flush has its ID) or added (none has). A row that one seal lists twice had been duplicated.
//   - The days before [Checkpoint.Cutoff] of any chain have expired. Their rows may be absent without a removal, and
//     their removals may lack a flush.
//   - A file whose hash a seal lists was encoded by a table server, so its statistics and indexes agree with its rows.
//     That says nothing about the rows, nor that the file has ever been stored.
package seal
