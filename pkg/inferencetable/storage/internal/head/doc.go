/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package head stores the events and rows that are not in a block yet. It makes an event durable before it is
// acknowledged, drops duplicates, joins requests with their responses, and tracks gaps in sequence numbers.
//
// # Files
//
//	0000000007-UUID.flushed     a segment whose rows are in blocks, kept for its pending events
//	0000000008-UUID.log         a closed segment, waiting to be flushed
//	0000000009-UUID.log         the open segment: always the last one
//	checkpoint.db               the ledger as of the last closed segment, and the writer's lock (bbolt)
//	quarantine/UUID-OFFSET      a copy of corrupt bytes
//
// The segments form one append-only log. The first event of an exchange is written as a pending event. When the second
// event arrives, the whole row is written, and supersedes the pending event. An unpaired event is written as a row at
// once. Memory holds only the locations of records, and is rebuilt by replaying the log. Both writing and replaying
// update the memory through index.apply.
//
// The ledger (ledger.go) remembers which events have arrived, after their segments are gone. The ledger holds no
// payloads. Each event's record includes the event's receipt, so one fsync makes both the event and its receipt durable.
//
// # Types
//
// Each type owns its state, and none refers to a type above it in this list:
//
//	Head            decides what to write: deduplication, joins, timeouts, erasures and imports. It owns the counters
//	Snapshot        an unchanging view for queries and flushes. It holds references to the segments
//	wal             writes records, syncs or rolls them back, and cuts and deletes segments. It owns the locks
//	index           what a replay of the log rebuilds: the list of segments, the pending events and the ledger
//	quarantine      the copies of corrupt bytes
//	pendingEvents   the location of each pending event, and the size of those events in each segment
//	ledger          which events have arrived, the event tombstones and the lost rows, in checkpoint.db
//	directory       creates, lists and opens the files
//	segment         one file of the log, and the locations of its rows
//
// # Locks
//
// Locks are taken in this order:
//
//	Head.excessMu   lets only one append at a time enforce Options.MaxPending
//	wal.syncToken   is held during an fsync, and by every operation that needs all earlier writes to be durable
//	wal.mu          protects the wal, its index and quarantine, the ledger, the segments and the head's counters
//	chunk.mu        lets snapshots read a group of records while appends add to it
//
// Only the methods of wal take wal.syncToken and wal.mu.
//
// # Life of a segment
//
// A segment is closed when it is full, or by [Head.CutSegment], and then gets no more rows. The caller reads the rows
// from a [Snapshot], writes them to blocks, and calls [Head.RemoveSegment]. Flushed segments are deleted oldest first,
// because a later segment can supersede records of an earlier segment. Events that are still pending are first copied
// to the open segment.
//
// # Other heads
//
// The caller also stores the [Receipts] of each flush, and gives them to the other heads of the table: on another
// server, on a new volume, or on a copy of this volume. After [Head.Import], those heads treat the events as flushed,
// and have dropped their own copies.
//
// # Failures
//
// Concurrent appends share one fsync. A failed write is truncated and changes nothing. After a failed fsync the content
// of the file is unknown, so all appends since the last successful one fail, and the log is truncated and replayed.
//
// Invalid bytes at the end of the open segment are a write that a crash interrupted. That write was never
// acknowledged, and is truncated. Invalid bytes anywhere else are corruption, and are skipped, quarantined, and listed
// in every snapshot. The ledger counts the rows and pending events that the corruption has destroyed.
package head
