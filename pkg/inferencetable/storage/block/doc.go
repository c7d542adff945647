/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package block writes and reads the Parquet files of the inference table. It is the only package that knows Parquet,
// and the only one that parses file names.
//
// A block is written once, by [Write] or a [Writer], and is only ever replaced as a whole. [PlanFlush] divides a head
// segment into one block for each day or month, namespace and team. The [Name] of a block says which these are and
// bounds its times, so that most queries skip most blocks without opening them. [Open] reads the footer and returns a
// [Block], which is a [rowset.RowSet]. A [Merge] writes several blocks as one, and [Superseded] finds its inputs in a
// listing.
//
// # Format
//
// A block is plain Parquet with zstd compression, and has the columns of its [table.FileKind], with each column's ID
// as its Iceberg field ID. Its key-value metadata has the [FormatVersion]. Adding a column needs no new version: it is
// NULL in older files.
//
// A chat client resends its history in every turn, and every row keeps its whole request. Compression removes the
// repetition, but zstd sees only one page at a time. So the rows of a conversation are contiguous, and a page of bodies
// grows for as long as they repeat each other: up to 8 MiB, or 16 MiB for very long ones. All other pages stay small,
// because reading one row decompresses its whole page.
//
// Labels and conversation_id have dictionaries, which let a filter skip a column chunk without decoding its rows.
// conversation_id also has a bloom filter: see [ConversationFilter]. [Write] adds an index of words and IDs, which only
// [Block.Indexed] and the lookups of [Open] use.
//
// # Unreadable files
//
// The bucket is trusted, and parquet-go allocates the sizes that a file declares. A file that is corrupt, has a foreign
// schema or has a newer format version gives a [table.UnreadableError], which never quotes the file's content. An
// unavailable bucket, a deleted object and a canceled context are not the file's fault, and their errors are passed on.
package block
