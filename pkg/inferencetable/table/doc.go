/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package table defines the rows of the inference table ([Exchange], [Column]), and the queries for them ([Filter],
// [Querier]). The packages below it build on these types:
//
//   - decode derives columns from bodies.
//   - search parses and matches the words of a search.
//   - rowset reads stored rows by column, rowfilter selects rows, and groupby aggregates them.
//   - union merges the answers of several servers, and split finds the other half of an exchange that was not joined.
//   - scoring holds the rules for scores.
//   - hop links the rows that a gateway and its model have logged for one request.
//   - completeness describes missing events.
//   - erasure finds the rows that are linked to an erasure's matches, and tells each server to delete them.
//   - membudget divides a server's memory among requests and caches.
//   - wholetable joins the interfaces into a whole table, and storetest tests their implementations.
//
// None of them knows a backend. Of the neighboring folders, bodies reads payloads, storage implements the interfaces,
// server serves them over HTTP, and analysis reads them. See docs/table/architecture.md.
package table
