/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package table

// RemovalCause says why a table lacks rows that it once had.
type RemovalCause string

// Values of RemovalCause.
const (
	RemovedByErasure   RemovalCause = "erasure"
	RemovedByRetention RemovalCause = "retention"
	// RemovedWithVolume means that a server's volume was lost, replaced or restored while it may have had events.
	RemovedWithVolume RemovalCause = "volume"
)

// Removals has the sorted UTC days, such as "2026-12-21", whose rows each cause has removed in whole or in part.
type Removals map[RemovalCause][]string
