/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package table defines the domain of the inference table, without any I/O: the row ([Exchange]), its columns
// ([Column]), filters ([Filter]), and the interfaces [Querier] and [Store].
//
// An event passes through the subpackages in one direction:
//
//	socket -> ingest -> head -> block -> objstore
//
// Package db coordinates the last three, and package query answers queries from the head and the blocks. Packages api
// and web serve a Store over HTTP, and package server assembles all of them. See docs/architecture/inference-table.md.
package table
