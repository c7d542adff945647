/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package erasure defines an erasure ([Request], [Result]), and erases the data that belongs to its matches:
//
//   - their scores;
//   - the other half of each exchange whose request and response were not joined;
//   - the exchanges that are derived from them, such as replays;
//   - the GET requests that fetched their responses;
//   - what called services logged for a derived exchange, or for any match of an erasure by user or session.
//
// It only reports the other hops of the matches, and the other turns of their conversations and stored histories.
//
// Clients choose the IDs of these links, so nothing is erased in another namespace or team. Whatever depends on a row
// is erased before that row, so that a second run finds everything that an interrupted run has left.
//
// # Types
//
// [Table] is the entry point. Each of its methods Preview, DryRun, Copy and Erase makes one pass over the table, in
// which a new selector passes batches of rows and scores to a handler:
//
//	criteria         the erasure's filter, and what follows from it. It never changes
//	selector         decides which rows and scores are erased, and in which order. It follows every kind of link
//	counter          the handler of a preview or dry run. It owns the set of linked rows
//	copier           the handler of a copy. It owns the digests of what it has written
//	deleter          the handler of an erasure. It owns the counts of what the servers have deleted
//	keptRows         the linked rows that are reported instead of erased
//	turnFinder       finds the other turns of the matches, for keptRows
//	leftoverCounter  counts the unlinked rows that may still contain the person's data, such as anonymous rows
//
// To erase a new kind of linked row, add a method to selector, and call it in selector.follow. The handlers need no
// change. Across the [Server] interface, a score is a scoring.Version, and never a table.Exchange.
//
// # Concurrency
//
// The package has no locks and starts no goroutines. The types of a pass belong to the goroutine that runs it.
package erasure
