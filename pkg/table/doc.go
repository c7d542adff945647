/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

// Package table defines the domain of the inference table, without any I/O: the row ([Exchange]), its columns
// ([Column]), filters ([Filter]), and the interfaces [Querier] and [Store].
//
// The packages below it do the work: rowfilter selects rows, groupby aggregates them, union merges the answers of
// several servers, scoring has the rules for scores, and decode derives columns from bodies.
//
// It knows no backend: pkg/storage implements the interfaces, pkg/server serves them over HTTP, and pkg/analysis reads
// them. See docs/architecture/inference-table.md.
package table
