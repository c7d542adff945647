/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package db is the storage engine of the inference table. The head takes writes, and blocks never change:
//
//	Append -> head -> flush -> blocks in a bucket
//	            \                /
//	             +--- query ----+
//
// # Structure
//
// A [DB] holds two plain tables (plaintable.go): one of exchanges, and one of scores. It adds what concerns both, or
// only exchanges: ownership of the bucket, tombstones, attaching scores, the day of retention, and Trino (trino.go).
//
// A plain table has six workers. Each holds only what it uses, and none refers to its table or to the DB:
//
//	flusher             moves rows from the head to blocks
//	compactor           merges small blocks
//	eraser              removes the rows that match a filter
//	retentionEnforcer   deletes the days, or the bodies, from before a cutoff
//	versionPurger       deletes the old object versions that the three above leave in the bucket
//	joinTimer           makes a row of each pending event that has reached the join timeout
//
// # Files
//
//	DIR/head/         the write-ahead log: see package head
//	DIR/state.json    the owner's name, unfinished work, and the URLs of models
//	DIR/location.json the bucket and the catalog that have the flushed rows
//	DIR/policy.json   the flags for redaction and retention: see package embedded
//	DIR/clock.json    the last clock reading, and the trusted time
//	BUCKET/requests/  the blocks, in month=…/: see package block
//	BUCKET/_journal/  see below
//	DIR/scores/, BUCKET/scores/
//	                  the same for the scores, with waiting.jsonl: see package waiting
//
// By default the bucket is DIR itself.
//
// # Flush
//
// A flush (flusher.go) writes each closed segment of the head as one block for each day, namespace and team, and then
// removes the segment. Block names contain the segment's ID with a checksum of its rows, so equal names mean equal rows.
//
// # Compaction
//
// A merge (compactor.go) replaces blocks of one namespace and team with one block that names them. It takes one
// day's blocks, or the small daily blocks of a month that has ended.
//
// Listings omit the inputs from then on (files.go), so it does
// not matter when the inputs are deleted.
//
// # Journal
//
// What must outlive a volume is in the journal. Each process writes only its own objects, and reads all:
//
//	exchanges/, scores/   which events each flush has stored (receipts.go)
//	tombstones/           the recent erasures by user or session (tombstones.go)
//	removals/             the list of erasures, and the days that retention has deleted (removals.go)
//	servers/              each server's flush watermark (servers.go)
//	summaries/            the final counts of missing events, which any server may write (completeness.go)
//
// Before a flush, the head imports the receipts and tombstones that it lacks, and drops its copies of their events.
// That one rule covers a crash during a flush, a restored, copied or new volume, and another server.
//
// # Query
//
// A query (source.go) takes a snapshot of the head, and then lists its months. It ignores the blocks of the segments
// that were not flushed at the time of the snapshot. It therefore sees each row once, and never waits for a flush.
//
// # Erasure and retention
//
// docs/table/architecture.md describes the steps of an erasure. Retention (retention.go) removes and purges
// whole days in the same way, by a time that is guarded against clock jumps (clock.go). It rewrites a file that also
// spans later days.
//
// # Scores
//
// A score waits until exactly one exchange carries its ID (attacher.go). The score then becomes a row of the second
// plain table, which is opened with the first score (scores.go).
//
// # Concurrency
//
// The rewrite lock serializes erasures, retention and merges, and the write lock serializes flushes. Taking either lock
// checks that this table owns the bucket (lock.go). A rewrite takes the write lock only to flush, and leaves a
// segment's blocks alone until the segment has left the head. Appends and queries run concurrently with all of them.
package db
